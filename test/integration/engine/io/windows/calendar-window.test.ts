/** Calendar windows end when the local hour, day or month does, in the database as in the model, whatever the clocks do. */

import * as fc from 'fast-check';
import t from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { inTransaction } from '../../../../../src/db/transaction.ts';
import { checkDefinition } from '../../../../../src/engine/decisions/definitions/check-definition.ts';
import { readStored } from '../../../../../src/engine/io/definitions/stored-definitions.ts';
import { writeStored } from '../../../../../src/engine/io/definitions/write-definitions.ts';
import { rateLimitSchema } from '../../../../../src/engine/model/definitions/definitions.ts';
import {
  emptyWindow,
  rollWindow,
  type WindowRule,
  windowOpensAtUs,
  windowPermitMs,
  windowRoom,
} from '../../../../../src/engine/model/windows/rate-window.ts';
import { chargeWindow } from '../../../../support/charge-window.ts';
import { coverAllBy, useApiClaims } from '../../../../support/claims.ts';
import { createTestDatabase } from '../../../../support/database.ts';
import { strictly } from '../../../../support/patterns.ts';

type Unit = 'hour' | 'day' | 'month';

function ruleOf(calendar: Unit, timezone: string): WindowRule {
  return { algorithm: 'calendar_window', limit: 1, per: 86_400, slack_ms: 0, calendar, timezone };
}

const usOf = (time: string) => Date.parse(time) * 1_000;

/** When a window that is used up at this time opens again. */
function opensAt(calendar: Unit, timezone: string, time: string): string {
  const rule = ruleOf(calendar, timezone);
  const used = chargeWindow(emptyWindow(rule, usOf(time)), rule, usOf(time), 1);
  return new Date(windowOpensAtUs(used, rule, usOf(time), 1)! / 1_000).toISOString();
}

t.test('a day and a month end at midnight of the time zone, an hour when its clocks say so', async (t) => {
  t.equal(opensAt('day', 'UTC', '2026-06-10T23:59:59Z'), '2026-06-11T00:00:00.000Z');
  t.equal(opensAt('day', 'Asia/Tokyo', '2026-06-10T14:59:59Z'), '2026-06-10T15:00:00.000Z');
  t.equal(opensAt('day', 'Asia/Tokyo', '2026-06-10T15:00:00Z'), '2026-06-11T15:00:00.000Z');
  t.equal(opensAt('month', 'UTC', '2028-02-01T00:00:00Z'), '2028-03-01T00:00:00.000Z');
  t.equal(opensAt('month', 'America/New_York', '2027-01-01T04:59:59Z'), '2027-01-01T05:00:00.000Z');
  t.equal(opensAt('hour', 'Asia/Kolkata', '2026-06-10T10:15:00Z'), '2026-06-10T10:30:00.000Z');
});

t.test('in spring and in autumn, days have 23 and 25 hours, and the repeated hour counts for itself', async (t) => {
  t.equal(opensAt('day', 'Europe/Berlin', '2026-03-28T23:00:00Z'), '2026-03-29T22:00:00.000Z');
  t.equal(opensAt('day', 'Europe/Berlin', '2026-10-24T22:00:00Z'), '2026-10-25T23:00:00.000Z');
  t.equal(opensAt('month', 'Europe/Berlin', '2026-03-01T00:00:00Z'), '2026-03-31T22:00:00.000Z');
  t.equal(opensAt('hour', 'Europe/Berlin', '2026-10-25T00:30:00Z'), '2026-10-25T01:00:00.000Z');
  t.equal(opensAt('hour', 'Europe/Berlin', '2026-10-25T01:30:00Z'), '2026-10-25T02:00:00.000Z');
  t.equal(opensAt('day', 'America/Havana', '2026-10-31T12:00:00Z'), '2026-11-01T04:00:00.000Z', 'the first midnight');
  t.equal(opensAt('day', 'Asia/Beirut', '2026-03-28T12:00:00Z'), '2026-03-28T22:00:00.000Z', 'a day begins at 1:00');
});

t.test('no permit outlasts its window', async (t) => {
  const rule = ruleOf('hour', 'UTC');
  const permit = (time: string) => windowPermitMs(emptyWindow(rule, usOf(time)), rule, usOf(time), 5_000);
  t.same([permit('2026-06-10T10:00:00Z'), permit('2026-06-10T10:59:59.980Z')], [5_000, 20]);
});

t.test('in every time zone, SQL and the model say the same, and each local day has its own count', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  const from = usOf('2020-01-01T00:00:00Z');
  const moments = fc.array(
    fc.record({
      timezone: fc.constantFrom(...Intl.supportedValuesOf('timeZone').filter((name) => name.includes('/'))),
      calendar: fc.constantFrom<Unit>('hour', 'day', 'month'),
      at: fc.integer({ min: 0, max: 6 * 365 * 86_400 }).map((seconds) => from + seconds * 1_000_000),
    }),
    { minLength: 1_000, maxLength: 1_000 },
  );
  const [asked] = await fc.sample(moments, { numRuns: 1, seed: 1 });
  const rows = await database.query<{ ends: number }>(
    `select ${fn}.window_ends_us(${fn}.window_empty(r, '', m.at), r, m.at) as ends
       from jsonb_to_recordset($1) as m(at bigint, rule jsonb)
      cross join lateral jsonb_populate_record(null::sluice.rate_limits, m.rule) r`,
    [JSON.stringify(asked!.map(({ at, calendar, timezone }) => ({ at, rule: ruleOf(calendar, timezone) })))],
  );
  const wrong = asked!.filter(({ at, calendar, timezone }, i) => {
    const rule = ruleOf(calendar, timezone);
    const { ends } = rows[i]!;
    const used = chargeWindow(emptyWindow(rule, at), rule, at, 1);
    if (windowOpensAtUs(used, rule, at, 1) !== ends) return true;
    if (windowRoom(rollWindow(used, rule, ends - 1), rule) !== 0) return true;
    if (windowRoom(rollWindow(used, rule, ends), rule) !== 1) return true;
    const dayOf = (us: number) => new Date(us / 1_000).toLocaleDateString('en', { timeZone: timezone });
    return calendar === 'day' && (dayOf(at) !== dayOf(ends - 1) || dayOf(at) === dayOf(ends));
  });
  t.same(wrong, []);
});

t.test('a definition needs a calendar, and a time zone that exists', async (t) => {
  const issues = (more: object) =>
    checkDefinition(
      'rate_limits',
      'daily',
      { limit: 5, algorithm: 'calendar_window', queues: ['default'], ...more },
      { upstreams: new Set(), queues: new Set(['default']) },
      { secrets: new Set() },
    ).map(({ pointer, code }) => `${pointer} ${code}`);
  t.same(issues({ calendar: 'day' }), []);
  t.same(issues({ calendar: 'month', timezone: 'America/Argentina/Buenos_Aires' }), []);
  t.same(issues({ per: 60 }), ['/calendar required']);
  t.same(issues({ calendar: 'week' }), ['/calendar invalid']);
  for (const timezone of ['Mars/Olympus', 'CET', '+01:00', '', 'Europe/Berlin; drop table']) {
    t.same(issues({ calendar: 'day', timezone }), ['/timezone invalid'], timezone);
  }
});

t.test('a time zone that only PostgreSQL does not know is refused, so that no claim meets it', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  const limit = { limit: 3, queues: ['default'], algorithm: 'calendar_window', calendar: 'day' };
  const definition = { ...rateLimitSchema.parse(limit), timezone: 'Mars/Olympus' };
  const written = inTransaction(database, (client) => writeStored(client, 'rate_limits', 'daily', definition, 0));
  await t.rejects(written, { code: 'invalid_definition', message: /time zone "Mars\/Olympus" not recognized/ });
});

t.test('claims keep to the calendar, and a limit that gets another algorithm forgets it', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  const stored = async () => (await readStored(store.database, 'rate_limits', 'daily'))!.definition;
  const limit = { limit: 3, upstreams: ['api'] };
  await store.putLimit('daily', { ...limit, algorithm: 'calendar_window', calendar: 'day' });
  t.match(await stored(), strictly({ calendar: 'day', timezone: 'UTC', per: 86_400 }));
  await store.addJobs({ count: 9 });
  const claimAt = async (time: string) => {
    await store.setClock(usOf(time));
    return (await store.claim(5)).jobs.length;
  };
  t.same([await claimAt('2050-06-10T23:59:50Z'), await claimAt('2050-06-10T23:59:59Z')], [3, 0]);
  t.same([await claimAt('2050-06-11T00:00:00.025Z'), await claimAt('2050-06-11T23:00:00Z')], [3, 0]);
  await store.putLimit('daily', { ...limit, per: 1 });
  t.notOk('calendar' in (await stored()));
});

t.test('no call starts within the slack of an edge, and no quota idles outside it', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.addJobs({ count: 300, partitionKey: 'shop' });
  let edgeUs = usOf('2050-06-10T00:00:00+05:30');
  const others = fc.array(fc.integer({ min: -12_000, max: 12_000 }), { maxLength: 3 });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 10_000 }), fc.boolean(), others, async (slack, by_partition, more) => {
      edgeUs += 86_400e6;
      const rule = { ...ruleOf('day', 'Asia/Kolkata'), limit: 10, slack_ms: slack };
      await coverAllBy(store, `day-${edgeUs}`, { ...rule, by_partition });
      for (const ms of [-slack - 1, -slack, 0, slack - 1, slack, ...more].sort((a, b) => a - b)) {
        const nowUs = edgeUs + ms * 1_000;
        await store.setClock(nowUs);
        const isClosed = ms >= -slack && ms < slack;
        const permits = (await store.claim(1)).jobs.map(({ permitMs }) => permitMs);
        t.strictSame(permits, isClosed ? [] : [ms < 0 ? Math.min(1_000, -slack - ms) : 1_000], `${ms} of ${slack}`);
        const model = emptyWindow(rule, nowUs);
        t.equal(windowOpensAtUs(model, rule, nowUs, 1), isClosed ? edgeUs + slack * 1_000 : nowUs);
        if (!isClosed) t.equal(windowPermitMs(model, rule, nowUs), permits[0]);
      }
    }),
    { numRuns: 8 },
  );
});

// Above, a claim before the edge closes the lane, which then stays closed without another look at the window.
t.test('the slack also holds for a lane whose first claim comes after the edge', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.putLimit('daily', { ...ruleOf('day', 'UTC'), slack_ms: 5_000, upstreams: ['api'] });
  await store.addJobs({ count: 1 });
  await store.setClock(usOf('2050-06-11T00:00:04.999Z'));
  t.equal((await store.claim(1)).jobs.length, 0);
  await store.setClock(usOf('2050-06-11T00:00:05Z'));
  t.equal((await store.claim(1)).jobs.length, 1);
});
