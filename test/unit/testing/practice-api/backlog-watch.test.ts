import { execFileSync } from 'node:child_process';
import t from 'tap';
import { endOfTurn } from '../../../../src/system/clock.ts';
import { Upstream } from '../../../../src/testing/practice-api/upstream.ts';
import { eventually } from '../../../support/eventually.ts';

t.test('calls that waited during a pause can be as old as the pause, and a later call cannot', async (t) => {
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs, sleep: endOfTurn };
  const upstream = new Upstream({ watchesBacklog: true }, clock);
  await upstream.listen(0);
  t.teardown(() => upstream.close());
  const spans = () => upstream.log.requests.map(({ earliestMs, arrivedMs }) => [earliestMs, arrivedMs]);

  // This process stands still while another one sends calls.
  const script = `for (let n = 0; n < 20; n++) {
    const socket = net.connect(${new URL(upstream.url).port}, '127.0.0.1');
    socket.write('GET / HTTP/1.0\\r\\n\\r\\n', () => socket.unref());
  }`;
  execFileSync(process.execPath, ['-e', script], { env: { ...process.env, NODE_OPTIONS: '' } });
  nowMs = 3000;
  await eventually('all calls to be read', () => spans().length === 20);
  t.same(spans(), Array(20).fill([0, 3000]));

  for (let turn = 0; turn < 10; turn += 1) await endOfTurn();
  await fetch(upstream.url);
  t.same(spans().at(-1), [3000, 3000]);
});
