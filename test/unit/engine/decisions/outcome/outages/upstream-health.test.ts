import t from 'tap';
import {
  type HealthSign,
  UpstreamHealth,
} from '../../../../../../src/engine/decisions/outcome/outages/upstream-health.ts';

const minute = 60_000;

t.test('trouble is told once, by its worst state, and so is its end', async (t) => {
  const health = new UpstreamHealth();
  const signs: HealthSign[] = ['failure', 'failure', 'answer', 'failure', 'failure', 'failure', 'failure', 'throttle'];
  t.same(
    signs.map((sign) => health.note(sign, 0)),
    [null, null, null, null, null, 'failing', null, 'cooling'],
  );
  t.same(
    (['throttle', 'stop', 'failure', 'answer', 'answer'] as const).map((sign) => health.note(sign, 0)),
    [null, 'stopped', null, 'fine', null],
  );
});

t.test('an upstream that is throttled every few seconds for a day takes few lines', async (t) => {
  const health = new UpstreamHealth();
  let lines = 0;
  for (let nowMs = 0; nowMs < 24 * 60 * minute; nowMs += 5_000) {
    if (health.note('throttle', nowMs) !== null) lines += 1;
    if (health.note('answer', nowMs + 1_000) !== null) lines += 1;
  }
  t.ok(lines >= 20 && lines <= 80, `${lines} lines`);
  t.equal(health.note('throttle', 48 * 60 * minute), 'cooling', 'and after a quiet day it is told at once');
});

t.test('with patience, failures between answers are not reported, and lasting ones are', async (t) => {
  const health = new UpstreamHealth();
  const fail = (nowMs: number) => health.note('failure', nowMs, 3_000);
  t.same([0, 1, 2, 2_999].map(fail), [null, null, null, null]);
  t.equal(health.note('answer', 3_000), null);
  t.same([3_001, 3_002, 6_000, 6_001].map(fail), [null, null, null, 'failing']);
});

t.test('only the third refusal in a row is a stop, because one record can get a 401', async (t) => {
  const health = new UpstreamHealth();
  const states = (['refusal', 'answer', 'refusal', 'refusal', 'refusal'] as const).map((sign) => health.note(sign, 0));
  t.strictSame(states, ['refused', 'fine', null, null, 'stopped']);
});
