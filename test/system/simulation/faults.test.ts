/**
 * Shows that the simulation notices mistakes. It puts one deliberate fault at a time into the SQL of its own database, and
 * runs seeds until one fails. The faults of `targets/faults.ts` follow.
 */
import t from 'tap';
import { createFunctions, fn } from '../../../src/db/functions.ts';
import { drawScenario, drawWithAccounts } from './draw.ts';
import { type Failure, Simulation } from './simulation.ts';
import { drawTargets } from './targets/draw.ts';
import { catchFault, targetFaults } from './targets/faults.ts';

interface Fault {
  readonly name: string;
  /** The function that gets the fault. */
  readonly of: string;
  readonly right: string;
  readonly wrong: string;
  /** Few scenarios show it. The search takes this seed, and then the later ones of its kind. */
  readonly firstSeed?: number;
  readonly withAccounts?: true;
  readonly withTargets?: true;
  /** Only the comparison of claims and obstacles shows it. */
  readonly inObstacles?: true;
}

const faults: readonly Fault[] = [
  { name: 'a new job does not wake its group', of: 'wake_lanes', right: 'perform fn.wake_groups(groups);', wrong: '' },
  {
    name: 'a change of the rules wakes no lane',
    of: 'wake_all',
    right: "l.closed_by <> 'empty'",
    wrong: 'false',
    firstSeed: 45,
  },
  {
    name: 'workers are not told of scheduled jobs',
    of: 'next_job_time',
    right: 'p.due_at is not null',
    wrong: 'false',
  },
  {
    name: 'a group rests beyond its next lane',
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
    right: 'if found and',
    wrong: 'if false and',
    firstSeed: 7,
  },
  {
    name: 'a job overtakes the one that tries after a stop',
    of: 'judge_order',
    right: 'not p_stop.probe_needs_other_job',
    wrong: 'true',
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
    of: 'find_in_windows',
    right: 'not x.is_paused and x.opens_at > p_now',
    wrong: 'false',
    inObstacles: true,
  },
  {
    name: 'the obstacles count one call too many in flight',
    of: 'find_in_windows',
    right: 'x.calls >= r.max_in_flight',
    wrong: 'x.calls + 1 >= r.max_in_flight',
    inObstacles: true,
  },
  {
    name: 'a ramp waits for the response of a long call',
    of: 'calls_left',
    right: "case when t.reason <> 'outage'",
    wrong: 'case when false',
    withTargets: true,
    firstSeed: 17,
  },
  {
    name: 'an outage holds live calls back',
    of: 'judge_targets',
    right: 'if p_is_live and',
    wrong: 'if false and',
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
    firstSeed: 119,
  },
  {
    name: 'a cooldown recalls no call',
    of: 'store_targets',
    right: 'if t.until > greatest(',
    wrong: 'if false and t.until > greatest(',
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
  if (start < 0 || !statement.includes(qualified(right))) throw new Error(`"${name}" no longer fits fn.${of}`);
  return statement.replace('create', 'create or replace').replace(qualified(right), qualified(text));
}

function verdictOf(caught: Failure | null): string {
  return caught === null ? 'no seed fails' : `seed ${caught.scenario.seed}, ${caught.violation.message}`;
}

const simulation = await Simulation.open(t);
const { database } = simulation.store;

for (const fault of faults) {
  t.test(`the simulation notices: ${fault.name}`, async (t) => {
    let caught: Failure | null = null;
    simulation.checksObstacles = fault.inObstacles === true;
    for (let nth = 1; nth <= maxSeeds && caught === null; nth += 1) {
      const seed = fault.firstSeed === undefined ? nth : fault.firstSeed + 20 * (nth - 1);
      const scenario = (fault.withTargets ? drawTargets : fault.withAccounts ? drawWithAccounts : drawScenario)(seed);
      if ('contest' in scenario && scenario.contest !== undefined && fault.firstSeed === undefined) continue;
      await database.query(replacement(fault, fault.wrong));
      const failure = await simulation.run(scenario);
      await database.query(replacement(fault, fault.right));
      // An error, or a seed that fails without the fault too, shows nothing.
      if (failure === null || failure.violation.promised === 'no error' || (await simulation.run(scenario))) continue;
      caught = failure;
    }
    t.ok(caught, verdictOf(caught));
  });
}

for (const fault of targetFaults) {
  t.test(`the simulation notices: ${fault.name}`, async (t) => {
    simulation.checksObstacles = false;
    const caught = await catchFault(simulation, fault, maxSeeds);
    t.ok(caught, verdictOf(caught));
  });
}
