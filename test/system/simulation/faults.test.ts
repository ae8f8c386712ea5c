/**
 * Shows that the simulation notices mistakes. It puts one deliberate fault at a time into the SQL of its own database, and
 * runs a seed that shows it. If that seed no longer does, the test says so and searches for another.
 * The faults of `targets/faults.ts` follow.
 */
import t, { type Test } from 'tap';
import { createFunctions, fn } from '../../../src/db/functions.ts';
import { thisFile } from '../../support/this-file.ts';
import { drawScenario, drawWithAccounts } from './draw.ts';
import { describe, type Failure, Simulation } from './simulation.ts';
import { drawBriefTroubles, drawTargets } from './targets/draw.ts';
import { targetFaults } from './targets/faults.ts';

interface Fault {
  readonly name: string;
  /** The function that gets the fault. */
  readonly of: string;
  readonly right: string;
  readonly wrong: string;
  /** The search takes this seed, and then the later ones of its kind. */
  readonly firstSeed: number;
  readonly withAccounts?: true;
  readonly withTargets?: true;
  /** Only the comparison of claims and obstacles shows it. */
  readonly inObstacles?: true;
}

const faults: readonly Fault[] = [
  {
    name: 'a new job does not wake its group',
    firstSeed: 61,
    of: 'wake_lanes',
    right: 'fn.wake_groups(array_agg(g.id))',
    wrong: '',
  },
  {
    name: 'a change of the rules wakes no lane',
    of: 'wake_all',
    right: "l.closed_by <> 'empty'",
    wrong: 'false',
    firstSeed: 45,
  },
  {
    name: 'workers are not told of scheduled jobs',
    firstSeed: 61,
    of: 'next_job_time',
    right: 'p.due_at is not null',
    wrong: 'false',
  },
  {
    name: 'a group rests beyond its next lane',
    firstSeed: 81,
    of: 'rest_group',
    right: 'fn.next_lane_opens(p_group)',
    wrong: 'null::timestamptz',
  },
  { name: 'no room is saved', of: 'free_room', right: ' - h.saved', wrong: '', firstSeed: 20 },
  { name: 'turns are not charged', of: 'advance_time', right: ' + p_amount', wrong: '', firstSeed: 20 },
  {
    name: 'weights do not count',
    of: 'advance_flow',
    right: ' * min(r.weight) / f.weight',
    wrong: '',
    firstSeed: 20,
  },
  {
    name: 'a call is charged 1, whatever it costs',
    firstSeed: 21,
    of: 'charge',
    right: 'h.permit_ms, p_costs[i])',
    wrong: 'h.permit_ms, p_calls)',
  },
  {
    name: 'a margin goes back before the response',
    of: 'sliding_proven_us',
    right: 'responded_us + ',
    wrong: 'sent_us + ',
    firstSeed: 18,
  },
  {
    name: 'a margin goes back with the slack',
    of: 'sliding_proven_us',
    right: ' - 40000',
    wrong: ' - 65000',
    firstSeed: 18,
  },
  {
    name: 'a worker forgets its buckets',
    of: 'close_contest',
    right: 'fn.keep_bucket(p_claim.memory, v_window)',
    wrong: 'p_claim.memory',
    firstSeed: 7,
  },
  {
    name: 'a job overtakes a FIFO head that waits',
    of: 'judge_order',
    right: 'if not found then',
    wrong: 'if true then',
    firstSeed: 7,
  },
  { name: 'no room is kept for FIFO and paced lanes', of: 'free_room', right: ' - h.kept', wrong: '', firstSeed: 43 },
  {
    name: 'a claim ignores the sizes of accounts',
    of: 'partition_rules',
    right: 'm.has_sizes',
    wrong: 'false',
    withAccounts: true,
    firstSeed: 6,
  },
  {
    name: 'the larger of two accounts counts',
    of: 'sized',
    right: 'least(own."limit"',
    wrong: 'greatest(own."limit"',
    withAccounts: true,
    firstSeed: 9,
  },
  {
    name: 'a new size of an account wakes no lane',
    of: 'outlast_sizes',
    right: "l.closed_by is distinct from 'empty'",
    wrong: 'false',
    withAccounts: true,
    firstSeed: 9,
  },
  {
    name: 'the obstacles leave out full windows',
    firstSeed: 61,
    of: 'find_in_windows',
    right: 'not x.is_paused and x.opens_at > p_now',
    wrong: 'false',
    inObstacles: true,
  },
  {
    name: 'the obstacles count one call too many in flight',
    firstSeed: 21,
    of: 'find_in_windows',
    right: 'where x.calls >= r.max_in_flight',
    wrong: 'where x.calls + 1 >= r.max_in_flight',
    inObstacles: true,
  },
  {
    name: 'a ramp waits for the response of a long call',
    of: 'calls_left',
    right: '2 * accepted',
    wrong: '0',
    withTargets: true,
    firstSeed: 17,
  },
  {
    name: 'an outage holds live calls back',
    of: 'judge_targets',
    right: 'p_is_live and fn.was_closed_by_outage(target)',
    wrong: 'false',
    withTargets: true,
    firstSeed: 53,
  },
  {
    name: 'a booked call counts from its claim',
    of: 'counted_from_us',
    right: 'greatest(h.now_us, p_start_us)',
    wrong: 'h.now_us',
    firstSeed: 33,
  },
  {
    name: 'a claim books too far ahead',
    of: 'horizon_us',
    right: '+ least(',
    wrong: '+ 200000 + least(',
    firstSeed: 33,
  },
  {
    name: 'a change does not wait for booked calls',
    of: 'ms_until_booked',
    right: 'fn.max_booking_us()',
    wrong: '0',
    firstSeed: 33,
  },
  {
    name: 'a claim comes two beats late',
    of: 'claim_at',
    right: 'return least(',
    wrong: "return interval '200 milliseconds' + least(",
    firstSeed: 179,
  },
  {
    name: 'a cooldown recalls no call',
    of: 'store_targets',
    right: 'if target.until > greatest(',
    wrong: 'if false and target.until > greatest(',
    withTargets: true,
    firstSeed: 24,
  },
];
const maxSeeds = 300;

/** The statement that replaces the function with one that has `text` in place of the right text. */
function replacement({ name, of, right }: Fault, text: string): string {
  const start = createFunctions.indexOf(`create function ${fn}.${of}(`);
  const statement = createFunctions.slice(start, createFunctions.indexOf('$$;', start) + 2);
  const qualified = (sql: string) => sql.replace(/\bfn\./g, `${fn}.`);
  const places = start < 0 ? 0 : statement.split(qualified(right)).length - 1;
  if (places !== 1) throw new Error(`"${name}" fits ${places} places in fn.${of}, and must fit one`);
  return statement.replace('create', 'create or replace').replace(qualified(right), qualified(text));
}

const simulation = await Simulation.open(thisFile);
const { database } = simulation.store;
/** Scenarios that have passed without a fault. Several faults share one. */
const sound = new Set<string>();

for (const fault of faults) {
  t.test(`the simulation notices: ${fault.name}`, (t) => {
    const { firstSeed, withTargets, withAccounts, inObstacles = false } = fault;
    const draw = withTargets ? drawTargets : withAccounts ? drawWithAccounts : drawScenario;
    const scenarios = Array.from({ length: maxSeeds }, (_, nth) => draw(firstSeed + 20 * nth));
    simulation.checksObstacles = inObstacles;
    return search(t, scenarios, async (scenario) => {
      await database.query(replacement(fault, fault.wrong));
      const failure = await simulation.run(scenario);
      await database.query(replacement(fault, fault.right));
      return failure !== null && failure.violation.promised !== 'no error';
    });
  });
}

for (const fault of targetFaults) {
  t.test(`the simulation notices: ${fault.name}`, (t) => {
    const { firstSeed = 1, needsStory, suits, breaks } = fault;
    const draw = needsStory ? drawTargets : drawBriefTroubles;
    const scenarios = Array.from({ length: maxSeeds }, (_, nth) => draw(firstSeed + nth)).filter(suits);
    simulation.checksObstacles = false;
    return search(
      t,
      scenarios,
      async (scenario) => (await simulation.run(scenario, fault))?.violation.promised === breaks,
    );
  });
}

/** Passes if a scenario shows the fault, and keeps every invariant without it. */
async function search<S extends Failure['scenario']>(
  t: Test,
  scenarios: S[],
  showsFault: (scenario: S) => Promise<boolean>,
) {
  for (const [misses, scenario] of scenarios.entries()) {
    if (!(await showsFault(scenario))) continue;
    if (misses > 0) console.error(`${t.name}: ${misses} seeds missed it. Set its firstSeed to ${scenario.seed}.`);
    const key = JSON.stringify([scenario, simulation.checksObstacles]);
    const failure = sound.has(key) ? null : await simulation.run(scenario);
    if (t.equal(failure && describe(failure), null, `seed ${scenario.seed} fails only with the fault`)) sound.add(key);
    return;
  }
  t.fail(`none of ${scenarios.length} seeds shows it`);
}
