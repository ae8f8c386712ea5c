/** The sender pauses a read while the memory for answers is full. undici before 7.30.5 could end the process then. */
import t from 'tap';
import { eventually } from '../../../../support/eventually.ts';
import { answer, rawUpstream } from '../../../../support/raw-upstream.ts';
import { answered, setupSender } from '../../../../support/setup-sender.ts';

/** The sender asks for memory only beyond the excerpt, so the read pauses at the last byte. */
const body = 'x'.repeat(64 * 1024 + 1);
const responses = {
  'with a length': answer(200, body, ['connection: close']),
  'without a length': `HTTP/1.1 200 X\r\nconnection: close\r\n\r\n${body}`,
};

for (const [name, response] of Object.entries(responses)) {
  t.test(`a response ${name} is complete if the server closes while its read is paused`, async (t) => {
    const api = await rawUpstream(t, ({ socket }) => socket.write(response));
    let isPaused = false;
    const mayGrow = () => {
      isPaused = true;
      return false;
    };
    const sent = setupSender(t).send({ url: api.url(), keepBytes: body.length, mayGrow });
    await eventually('the pause', () => isPaused);
    api.connections[0]!.socket.end();
    const { complete, body: kept } = answered(await sent).answer;
    t.same([complete, kept.length], [true, body.length]);
  });
}
