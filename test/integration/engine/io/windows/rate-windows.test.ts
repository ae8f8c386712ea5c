/**
 * The stored functions of rate windows do what `rate-window.ts` says, on the same histories, to the microsecond; and
 * permits of any length keep the bound.
 */

import * as fc from 'fast-check';
import t from 'tap';
import type { Database } from '../../../../../src/db/database.ts';
import { fn } from '../../../../../src/db/functions.ts';
import {
  algorithmNames,
  emptyWindow,
  rollWindow,
  type WindowRule,
  windowCapacity,
  windowOpensAtUs,
  windowPermitMs,
  windowRoom,
} from '../../../../../src/engine/model/windows/rate-window.ts';
import { chargeWindow } from '../../../../support/charge-window.ts';
import { createTestDatabase } from '../../../../support/database.ts';
import { seed } from '../../../../support/seed.ts';
import { histories, rulesOf, type Try } from '../../../../support/window-rules.ts';

const start = 1_790_000_000_000_000;

/**
 * Plays a history and returns, for each step, what the window said.
 * `unused`: the permit is not used, and given back so many steps later. `settled`: so many steps later the call turns out to have
 * cost `actual`.
 */
const playInSql = `
create function pg_temp.play(p_steps jsonb)
returns table (permit float8, admitted boolean, room bigint, opens bigint, largest bigint) language plpgsql as $$
declare
  s jsonb;
  r sluice.rate_limits;
  w sluice.rate_windows;
  now_us bigint;
  cost bigint;
  v_step int := 0;
  back record;
begin
  create temporary table given_back (step int, charged_us bigint, cost bigint, actual bigint) on commit drop;
  for s in select * from jsonb_array_elements(p_steps) loop
    v_step := v_step + 1;
    for back in select * from given_back g where g.step = v_step loop
      w := case when back.actual is null then ${fn}.window_give_back(w, r, back.charged_us, back.cost)
                else ${fn}.window_correct(w, r, back.charged_us, back.actual - back.cost) end;
    end loop;
    r := jsonb_populate_record(null::sluice.rate_limits, s -> 'rule');
    now_us := s -> 'at';
    cost := s -> 'cost';
    if w.algorithm is null then w := ${fn}.window_empty(r, '', now_us); end if;
    w := ${fn}.window_roll(w, r, now_us);
    admitted := ${fn}.window_room(w, r) >= cost;
    permit := ${fn}.window_permit_ms(w, r, now_us, (s -> 'wantedMs')::float8);
    if admitted then w := ${fn}.window_charge(w, r, now_us, permit, cost); end if;
    if admitted and s ? 'settled' then
      insert into given_back values (v_step + (s -> 'settled')::int, ${fn}.window_charged_us(r, now_us, permit), cost, (s -> 'actual')::bigint);
    elsif admitted and s ? 'unused' then
      insert into given_back
      values (v_step + (s -> 'unused')::int, ${fn}.window_charged_us(r, now_us, permit), cost);
    end if;
    room := ${fn}.window_room(w, r);
    opens := ${fn}.window_opens_us(w, r, now_us, cost);
    largest := ${fn}.window_largest_cost(r);
    return next;
  end loop;
end $$`;

interface Step extends Try {
  readonly rule: WindowRule;
  readonly at: number;
}

/** What becomes of an admission: see `playInSql`. */
interface Fate {
  readonly unused?: number;
  readonly actual?: number;
  readonly settled?: number;
}

interface Said {
  readonly permit: number | null;
  readonly admitted: boolean;
  readonly room: number;
  readonly opens: number | null;
  readonly largest: number;
}

/** Each step at its time; `ruleAt` says under which rule. */
function stepsOf(tries: readonly Try[], ruleAt: (index: number) => WindowRule): Step[] {
  let at = start;
  return tries.map((each, index) => {
    const rule = ruleAt(index);
    at += Math.floor(each.pause * rule.per * 1_000);
    return { ...each, rule, at };
  });
}

function play(database: Database, steps: readonly (Step & Fate)[]): Promise<Said[]> {
  const rows = steps.map((step) => ({ ...step, rule: { ...step.rule, name: 'x', per_seconds: step.rule.per } }));
  return database.query<Said>('select * from pg_temp.play($1::jsonb)', [JSON.stringify(rows)]);
}

/** What the model says to the same steps. */
function playInModel(steps: readonly Step[]): Said[] {
  let state = emptyWindow(steps[0]!.rule, steps[0]!.at);
  return steps.map(({ rule, at, cost, wantedMs }) => {
    state = rollWindow(state, rule, at);
    const admitted = windowRoom(state, rule) >= cost;
    const permit = windowPermitMs(state, rule, at, wantedMs);
    if (admitted) state = chargeWindow(state, rule, at, cost, permit ?? 0);
    return {
      permit,
      admitted,
      room: windowRoom(state, rule),
      opens: windowOpensAtUs(state, rule, at, cost),
      largest: windowCapacity(rule) ?? 2_147_483_647,
    };
  });
}

t.test('SQL and the model agree on every step of every history, redefinitions included', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  await database.query(playInSql);
  const limits = fc.constantFrom(undefined, undefined, undefined, 0, null);
  for (const algorithm of algorithmNames) {
    let admitted = 0;
    await fc.assert(
      fc.property(rulesOf(algorithm), rulesOf(), limits, histories, async (before, after, limit, tries) => {
        const second = limit === undefined ? after : { ...after, limit };
        const steps = stepsOf(tries, (index) => (index < tries.length / 2 ? before : second));
        const said = await play(database, steps);
        const expected = playInModel(steps);
        admitted += expected.filter((each) => each.admitted).length;
        const differs = said.findIndex((each, i) => JSON.stringify(each) !== JSON.stringify(expected[i]));
        if (differs >= 0) {
          throw new Error(
            `step ${differs}: SQL ${JSON.stringify(said[differs])}, ${JSON.stringify(expected[differs])}`,
          );
        }
      }),
      { numRuns: 100, seed },
    );
    t.ok(admitted > 500, `${algorithm}: ${admitted} admissions`);
  }
});

t.test('an algorithm that does not exist is an error, never another algorithm', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  await database.query(playInSql);
  const rule = { algorithm: 'leaky_bucket', limit: 1, per: 1, slack_ms: 25 } as unknown as WindowRule;
  const steps = stepsOf([{ pause: 0, cost: 1, wantedMs: 0 }], () => rule);
  await t.rejects(play(database, steps), /there is no rate limit algorithm "leaky_bucket"/);
});

t.test('a charge that is given back leaves room for as much, and nothing once it no longer counts', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  for (const algorithm of algorithmNames) {
    const [any] = await fc.sample(rulesOf(algorithm), { numRuns: 1, seed: 1 });
    const [row] = await database.query(
      `with r as materialized (
         select jsonb_populate_record(null::sluice.rate_limits, $1::jsonb) as r),
       used as materialized (
         select r, ${fn}.window_charge(${fn}.window_empty(r, '', $2), r, $2, 300, 4) as w,
                ${fn}.window_charged_us(r, $2, 300) as at from r),
       later as materialized (select r, at, ${fn}.window_roll(w, r, $2 + 90 * 86400000000::bigint) as w from used)
       select (select ${fn}.window_room(w, r) from used) as charged,
              (select ${fn}.window_room(${fn}.window_give_back(w, r, at, 3), r) from used) as returned,
              (select ${fn}.window_room(${fn}.window_give_back(w, r, at, 3), r) from later) as later`,
      [JSON.stringify({ ...any, limit: 10, per_seconds: 60, slack_ms: 25, burst: 10 }), start],
    );
    t.same(row, { charged: 6, returned: 9, later: 10 }, algorithm);
  }
});

t.test('sliding_window: permits of any length, used or given back, keep the bound', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  await database.query(playInSql);
  const fates: fc.Arbitrary<Fate[]> = fc.array(
    fc.constantFrom<Fate>({}, {}, {}, { unused: 1 }, { unused: 4 }, { unused: 9 }),
    { minLength: 60, maxLength: 60 },
  );
  let starts = 0;
  await fc.assert(
    fc.property(rulesOf('sliding_window'), histories, fates, async (rule, tries, fateOf) => {
      const steps = stepsOf(tries, () => rule).map((step, i) => ({ ...step, ...fateOf[i] }));
      const said = await play(database, steps);
      const calls = said.flatMap(({ admitted, permit }, i) => {
        const { at, cost, unused } = steps[i]!;
        if (!admitted || unused !== undefined) return [];
        starts += 1;
        // It can arrive at any time from `at` to `until`.
        return [{ at, cost, until: at + (permit! + rule.slack_ms) * 1_000 }];
      });
      for (const { until: from } of calls) {
        const to = from + rule.per * 1_000_000;
        const together = calls.filter(({ at, until }) => at <= to && until >= from);
        const cost = together.reduce((sum, each) => sum + each.cost, 0);
        if (cost > rule.limit) throw new Error(`${cost} of ${rule.limit} can arrive within ${rule.per} s from ${from}`);
      }
    }),
    { numRuns: 150, seed },
  );
  t.ok(starts > 600, `${starts} starts`);
});

t.test('calls that cost more or less than their estimate keep the bound, but for those in flight', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  await database.query(playInSql);
  const fates = fc.array(fc.record({ actual: fc.nat(9), settled: fc.integer({ min: 1, max: 12 }) }), {
    minLength: 60,
    maxLength: 60,
  });
  for (const algorithm of algorithmNames) {
    let corrected = 0;
    await fc.assert(
      fc.property(rulesOf(algorithm), histories, fates, async (rule, tries, fateOf) => {
        const steps = stepsOf(tries, () => rule).map((step, i) => ({ ...step, ...fateOf[i]! }));
        const said = await play(database, steps);
        const calls = steps.flatMap((step, i) =>
          said[i]!.admitted ? [{ ...step, i, over: step.cost - step.actual }] : [],
        );
        for (const [nth, { i, at }] of calls.entries()) {
          const before = calls.slice(0, nth + 1);
          const inFlight = before.filter((call) => call.i + call.settled > i);
          corrected += before.length - inFlight.length;
          const underestimated = sum(inFlight.map(({ over }) => Math.max(0, -over)));
          for (const { from, most } of intervalsTo(at, rule, before)) {
            const cost = sum(before.filter((call) => call.at >= from).map(({ actual }) => actual));
            // A bucket gets back the unused part of earlier calls when they end.
            const returned = before.filter((call) => call.at < from && call.i + call.settled <= i);
            const late = algorithm === 'token_bucket' ? sum(returned.map(({ over }) => Math.max(0, over))) : 0;
            if (cost > most + underestimated + late) {
              throw new Error(`${cost} of ${most} since ${at - from} µs, ${underestimated} underestimated in flight`);
            }
          }
        }
      }),
      { numRuns: 100, seed },
    );
    t.ok(corrected > 100, `${algorithm}: ${corrected} corrections`);
  }
});

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}

/** The intervals that end at an admission, and the most that the rule allows in each. */
function intervalsTo(
  at: number,
  rule: WindowRule & { readonly limit: number },
  calls: readonly { readonly at: number }[],
): { from: number; most: number }[] {
  const most = windowCapacity(rule)!;
  if (rule.algorithm === 'sliding_window') return [{ from: at - rule.per * 1_000_000, most }];
  if (rule.algorithm === 'token_bucket') {
    return calls.map(({ at: from }) => ({
      from,
      most: most + Math.ceil(((at - from) * rule.limit) / (rule.per * 1e6)),
    }));
  }
  // The first call of the window that is open at this time.
  let state = emptyWindow(rule, calls[0]!.at);
  for (const call of calls) {
    state = rollWindow(state, rule, call.at);
    state = chargeWindow(state, rule, call.at, 1);
  }
  return [{ from: state.anchorUs!, most }];
}
