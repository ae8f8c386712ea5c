/** Runs a quiet scenario in an emptied database, and returns what a user could see afterwards. */
import type { Database } from '../../../../src/db/database.ts';
import type { Claims } from '../../../support/claims.ts';
import { emptyTables } from '../../../support/empty-tables.ts';
import { Dice } from '../dice.ts';
import { QuietWorld } from '../service/world.ts';
import type { LoggedCall } from './api.ts';
import type { Event, QuietScenario } from './scenario.ts';

export interface JobResult extends Event {
  /** The index of its event. */
  readonly event: number;
  /** Also `superseded`, and `waiting` for each job that has not ended and is not held. */
  readonly state: string;
  readonly reason: string | null;
  readonly endedS: number | null;
  readonly calls: readonly LoggedCall[];
}

export interface QuietRun {
  readonly scenario: QuietScenario;
  readonly jobs: readonly JobResult[];
  readonly log: readonly LoggedCall[];
  readonly trace: readonly string[];
}

/** The intake and the sweeps read `clock_timestamp()`. A function of that name earlier in the search path steps it too. */
const stepWholeClock = `
  create schema if not exists stepped;
  create or replace function stepped.clock_timestamp() returns timestamptz language sql volatile
    as $$ select to_timestamp(current_setting('sluice.now_us')::bigint / 1000000.0) $$;
  set search_path = stepped, pg_catalog`;
const stepped = new WeakSet<Database>();

/** @param store with one connection, and for no other kind of scenario */
export async function runQuiet(store: Claims, scenario: QuietScenario): Promise<QuietRun> {
  const { database } = store;
  if (!stepped.has(database)) await database.query(stepWholeClock);
  stepped.add(database);
  const tables = await emptyTables(database);
  if (scenario.seed % 5 === 0) await database.query(`vacuum (truncate false) ${tables.join(', ')}`);
  await database.query('select setseed($1)', [(scenario.seed % 1e6) / 1e6]);
  const world = new QuietWorld(store, scenario);
  // The jitter of an attempt has no other seam.
  const { random } = Math;
  const dice = new Dice(scenario.seed + 2 ** 30);
  Math.random = () => dice.next();
  await world.run().finally(() => {
    Math.random = random;
  });
  const { log } = world.api;
  const jobs = (await readEnds(database, world.beginMs)).map((end) => ({
    ...scenario.events[end.event]!,
    ...end,
    calls: log.filter(({ event }) => event === end.event),
  }));
  return { scenario, jobs, log, trace: world.trace };
}

function readEnds(database: Database, beginMs: number) {
  return database.query<Pick<JobResult, 'event' | 'state' | 'reason' | 'endedS'>>(
    `select j.idempotency_key::int as event, coalesce(d.reason, p.reason) as reason,
            case when d.reason = 'superseded' then 'superseded' when p.state = 'held' then 'held'
                 else coalesce(d.state::text, 'waiting') end as state,
            date_part('epoch', d.ended_at) - $1 as "endedS"
       from sluice.jobs j left join sluice.done_jobs d on d.job_id = j.id left join sluice.parked_jobs p on p.job_id = j.id
      order by 1`,
    [beginMs / 1000],
  );
}
