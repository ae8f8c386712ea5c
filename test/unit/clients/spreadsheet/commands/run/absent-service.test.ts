/** How long `run` waits for a service that is not there when it starts. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from 'tap';
import { targetOf } from '../../../../../../src/clients/spreadsheet/commands/run/target.ts';
import { systemClock } from '../../../../../../src/system/clock.ts';
import { containing } from '../../../../../support/patterns.ts';

t.test('with a URL, run says that it waits, and gives up after 5 minutes', async (t) => {
  const server = createServer((request) => request.socket.destroy());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  // Each pause between two probes takes a minute. The wait for a response, which is longer, never ends.
  let minutes = 0;
  t.capture(systemClock, 'monotonicMs', () => minutes * 60_000);
  t.capture(systemClock, 'sleep', async (ms) => (ms < 1_000 ? minutes++ : new Promise(() => {})));
  const said: string[] = [];
  const view = { show() {}, end() {}, say: (line: string) => void said.push(line) };
  const target = targetOf({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, upstream: 'api' });
  await t.rejects(target.connect(view, new AbortController().signal), { name: 'SluiceConnectionError' });
  t.match(said[0], containing('waiting for up to 5 minutes'));
  t.equal(minutes, 6);
});
