/** The setup of docs/guides/webhooks.md, with endpoints that die, hang or refuse events. */
import t from 'tap';
import { useClaims } from '../../../support/claims.ts';
import { thisFile } from '../../../support/this-file.ts';
import { openService } from '../service/story.ts';
import { countUnfinished, pagingKinds } from './metrics.ts';
import type { Endpoints } from './receivers.ts';
import { dayS, hourS, runWebhooks } from './run.ts';
import * as week from './week.ts';

const service = await openService(thisFile, await useClaims(thisFile, { max: 1, breaks: 'all', fresh: true }));
const run = (endpoints: Endpoints, untilS: number, changes = {}) => runWebhooks(service, endpoints, untilS, changes);
const times = (count: number, everyS = 0) => Array.from({ length: count }, (_, index) => index * everyS);

/** The events of these endpoints that were not delivered in time. */
function findLate({ receivers }, endpoints: Endpoints, withinS: number): string[] {
  return Object.keys(endpoints).flatMap((name) =>
    receivers.delaysOf(name).flatMap((delayS, event) => (delayS > withinS ? [`${name}/${event}`] : [])),
  );
}

t.test('a refusal of six seconds loses no event', async (t) => {
  const refusing = (status: number, events: number) => ({
    eventsAtS: times(events),
    reply: (atS) => (atS < 6 ? { status } : undefined),
  });
  const endpoints = { a: refusing(404, 20), b: refusing(400, 1), c: refusing(401, 1), d: refusing(302, 1) };
  t.strictSame(findLate(await run(endpoints, 60), endpoints, 60), []);
  t.equal(
    findLate(await run(endpoints, 60, { upstream: { rules: [] } }), { a: endpoints.a }, 60).length,
    20,
    'the control',
  );
});

t.test('a delivery is not held after a timeout and eleven minutes of 409', async (t) => {
  const reply = (atS) => (atS < 660 ? { status: atS < 1 ? 'timeout' : 409 } : undefined);
  const endpoints = { shop: { eventsAtS: [0], reply } };
  t.strictSame(findLate(await run(endpoints, 900), endpoints, 900), []);
});

t.test('two events that always get a 500 delay no other event', async (t) => {
  const endpoints = {
    shop: { eventsAtS: times(6, 40), reply: (_atS, event) => ({ status: event % 3 === 1 ? 500 : 200 }) },
  };
  t.strictSame(findLate(await run(endpoints, 210), endpoints, 1), ['shop/1', 'shop/4']);
  t.equal(findLate(await run(endpoints, 210, { queue: { ordering: 'fifo' } }), endpoints, 1).length, 5, 'the control');
});

t.test('an endpoint that is listed between its successes is not disabled', async (t) => {
  const eventsAtS = times(75, hourS).flatMap((atS) => [atS, atS + 1700]);
  // Each second event is refused twice before the hourly check, and succeeds after it.
  const upstream = { retry: { for_s: dayS, max_attempts: 2 } };
  const reply = (atS) =>
    atS % hourS > 1000 ? { status: 404, retryAfterS: atS % hourS < 1710 ? 20 : 1900 } : undefined;
  const { checks } = await run({ shop: { eventsAtS, reply } }, 75 * hourS, { upstream });
  t.ok(checks.every(({ listed }) => listed.length === 1));
  t.strictSame(checks.at(-1).disabled, []);
});

t.test('two endpoints that hang with a backlog delay no other endpoint', async (t) => {
  const hanging = { eventsAtS: times(40), reply: () => ({ status: 'timeout' }) };
  const healthy = { eventsAtS: [3] };
  const endpoints = { a: hanging, b: hanging, healthy };
  t.strictSame(findLate(await run(endpoints, 10), { healthy }, 1), []);
  t.strictSame(
    findLate(await run(endpoints, 10, { limit: { max_in_flight: null } }), { healthy }, 1),
    ['healthy/0'],
    'the control',
  );
});

t.test('dead endpoints with a backlog are listed, and page only if no endpoint works', async (t) => {
  const dead = (reply) => ({ eventsAtS: times(12), reply: () => reply });
  const endpoints = {
    a: dead({ status: 500 }),
    b: dead({ status: 503, retryAfterS: 60 }),
    c: dead({ status: 'no connection' }),
  };
  const [some] = (await run({ ...endpoints, healthy: { eventsAtS: times(3, 800) } }, 1801)).checks;
  t.strictSame(some.listed, ['a', 'b', 'c']);
  t.strictSame(pagingKinds(some.metrics), []);
  const [all] = (await run({ a: endpoints.a, c: endpoints.c }, 1801)).checks;
  t.strictSame(pagingKinds(all.metrics), ['cooling']);
});

t.test('in a week, 20 bad endpoints cost the others and the operator nothing', async (t) => {
  const result = await run(week.endpoints, week.weekS);
  const { checks } = result;
  const hoursWhen = (holds) => checks.filter(holds).map(({ atS }) => atS / hourS);
  t.equal(Object.keys(week.endpoints).length - Object.keys(week.healthy).length, 20);
  t.strictSame(findLate(result, { ...week.healthy, ...week.slow }, 1), [], 'each event leaves at once');
  t.strictSame(findLate(result, week.picky, 1), [`picky-0/${week.badEvent}`]);
  t.strictSame(findLate(result, week.restarting, week.refusesForS + 60), []);

  const dead = Object.keys({ ...week.dead, ...week.gone });
  const isMissed = ({ listed, disabled }) => dead.some((name) => !listed.includes(name) && !disabled.includes(name));
  t.strictSame(
    hoursWhen((check) => check.atS > week.diesAtS && isMissed(check)),
    [],
    'a dead endpoint is listed until it is disabled',
  );
  t.strictSame(
    hoursWhen(({ listed }) => listed.some((name) => name in week.healthy || name in week.slow)),
    [],
  );
  t.strictSame(checks.at(-1).disabled.toSorted(), dead);

  t.ok(hoursWhen(({ metrics }) => countUnfinished(metrics) > 0).length > 0);
  const clearedAtS = week.diesAtS + 3 * dayS + hourS;
  t.strictSame(
    hoursWhen(({ atS, metrics }) => atS > clearedAtS && countUnfinished(metrics) !== 0),
    [],
    'no backlog stays',
  );
  t.strictSame(
    hoursWhen(({ metrics }) => pagingKinds(metrics).length > 0),
    [],
    'no alert pages',
  );
});
