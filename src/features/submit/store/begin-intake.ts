/**
 * The transaction of an intake, and its first statement. That statement makes the settings, looks for replays, and reads and
 * locks the definitions that the items name.
 *
 * The intake does not wait for it if an earlier intake has read the same groups. It assumes that nothing has changed and
 * that no request is a replay, and sends its next statement at once. If that was wrong, it is rolled back and runs again.
 * So a verdict always follows from the definitions that its own transaction has read.
 */
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { selectPlan } from '../../../db/plans.ts';
import type { PipelinedClient } from '../../../db/transaction.ts';
import {
  groupName,
  type LaneGroup,
  type LaneGroupKey,
  namesOfGroups,
  readLaneGroups,
  withLaneGroups,
} from '../../../engine/io/definitions/lane-groups.ts';

export interface Intake {
  readonly client: PipelinedClient;
  /** Sends the first statement. Returns the groups in the order of `groups`. */
  begin(first: FirstRead): Promise<readonly LaneGroup[]>;
}

interface FirstRead {
  readonly tenant: string;
  readonly groups: readonly LaneGroupKey[];
  /** If one of them is stored, the intake ends with RequestKeysStored. */
  readonly requestKeys: readonly string[];
}

export interface IntakeOptions {
  /** How long a statement may wait for a lock. Default: until its own time limit. */
  readonly lockWaitMs?: number | undefined;
}

export class RequestKeysStored extends Error {
  readonly keys: readonly string[];
  constructor(keys: readonly string[]) {
    super('request keys are stored already');
    this.keys = keys;
  }
}

class GroupsChanged extends Error {}

/** A condition that fails outside an intake's transaction. If BEGIN fails, a write that was sent behind it must not run alone. */
export const isInIntake = `current_setting('sluice.in_intake')::boolean`;

/** For a small batch, a generic plan saves a third of the time. */
const text = `
  ${selectPlan('lookups', 'generic', 'no_bitmaps')}, set_config('sluice.in_intake', 'on', true),
  case when $5::text is not null then set_config('lock_timeout', $5, true) end,
  ${fn}.require_sequences(), to_json(${fn}.stored_request_keys($1, $2)) as stored, ${fn}.find_lane_groups($3, $4, true) as groups`;

/** The groups as they were last read, by name. */
const lastGroups = new WeakMap<Database['pool'], Map<string, LaneGroup>>();
/** Clients can invent any number of names. */
const maxGroups = 1_000;

/** Runs `work` with `storeItems` in a transaction. */
export async function inIntake<T>(
  database: Database,
  work: (intake: Intake) => Promise<T>,
  { lockWaitMs }: IntakeOptions = {},
): Promise<T> {
  const last = lastGroups.getOrInsertComputed(database.pool, () => new Map<string, LaneGroup>());
  let mayAssume = true;

  const read = async (client: PipelinedClient, { tenant, groups: keys, requestKeys }: FirstRead) => {
    const values = [tenant, requestKeys, ...namesOfGroups(keys), lockWaitMs];
    const [row] = await client.query<{ stored: string[]; groups: object[] }>(text, values, 'begin-intake');
    if (row!.stored.length > 0) throw new RequestKeysStored(row!.stored);
    const groups = readLaneGroups(keys, row!.groups);
    if (last.size > maxGroups) last.clear();
    for (const group of groups) {
      if (group.id === null) last.delete(groupName(group));
      else last.set(groupName(group), group);
    }
    return groups;
  };

  const begin = async (client: PipelinedClient, first: FirstRead) => {
    const assumed = first.groups.flatMap((key) => last.get(groupName(key)) ?? []);
    const reading = read(client, first);
    if (!mayAssume || assumed.length < first.groups.length) return reading;
    client.assume(
      reading.then((groups) => {
        if (JSON.stringify(groups) !== JSON.stringify(assumed)) throw new GroupsChanged();
      }),
    );
    return assumed;
  };

  const run = () =>
    withLaneGroups(database, (client) => work({ client, begin: (first) => begin(client, first) }), {
      before: 'intake.before_commit',
      after: 'intake.after_commit',
      assumesBegin: true,
    });
  try {
    return await run();
  } catch (error) {
    if (!(error instanceof GroupsChanged)) throw error;
    mayAssume = false;
    return run();
  }
}
