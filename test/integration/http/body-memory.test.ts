/** Large bodies share the memory budget (src/http/body-memory.ts). */
import t from 'tap';
import { systemClock } from '../../../src/system/clock.ts';
import { MemoryBudget } from '../../../src/system/memory-budget.ts';
import { eventually } from '../../support/eventually.ts';
import { defaults, useIntake } from '../../support/intake.ts';
import { listen } from '../../support/stream-client.ts';

t.test('without room in the budget, a large body waits and then gets a 503; a small one passes', async (t) => {
  const timeOuts: Array<() => void> = [];
  const sleep = (_ms: number, signal?: AbortSignal) =>
    new Promise<void>((resolve) => {
      timeOuts.push(resolve);
      signal?.addEventListener('abort', () => resolve());
    });
  const memory = new MemoryBudget(1_000_000, { ...systemClock, sleep });
  const intake = await useIntake(t, { app: { memory } });
  const post = (key: string, bytes: number) =>
    intake.post({ defaults, items: [{ idempotency_key: key, body: 'x'.repeat(bytes) }] });
  memory.add('others', 990_000);
  t.equal((await post('small', 20_000)).status, 202);

  const refused = post('refused', 100_000);
  (await eventually('the body to wait', () => timeOuts[0]))();
  t.equal((await refused).status, 503);

  const served = post('served', 100_000);
  await eventually('the next body to wait', () => timeOuts.length === 2);
  memory.give('others', 990_000);
  t.equal((await served).status, 202);
});

t.test('an unfinished long line takes memory, and gives it back however it ends', async (t) => {
  const memory = new MemoryBudget(64 * 1_048_576, systemClock);
  const usedMiB = () => 64 - memory.roomFor('others') / 1_048_576;
  const stream = (await listen(t, await useIntake(t, { app: { memory } })))();
  const start = `{"idempotency_key":"k","body":"${'x'.repeat(1_200_000)}`;
  for (const [how, end] of Object.entries({
    stored: () => stream.write('"}\n'),
    'not JSON': () => stream.write('\n'),
    'too long': () => stream.write(`${'x'.repeat(16 * 1_048_576)}\n`),
    'cut off': () => stream.cut(),
  })) {
    await stream.write(start);
    await eventually('memory for the line', () => usedMiB() === 16);
    await end();
    t.ok(await eventually(`the memory of a line that is ${how}`, () => usedMiB() === 0), how);
  }
});
