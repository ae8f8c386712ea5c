/** A server responds and hangs up, so the write of the body fails while the response is still unread. */
import { createServer as createHttpServer, type RequestListener } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import type { Socket } from 'node:net';
import t, { type Test } from 'tap';
import { createAuthority } from '../../../../support/certificates.ts';
import { listen } from '../../../../support/listen.ts';
import { strictly } from '../../../../support/patterns.ts';
import { answered, setupSender } from '../../../../support/setup-sender.ts';

const authority = createAuthority();

/** @param response what the server sends before it hangs up, in the same tick as the write, so that the write always fails */
async function upload(t: Test, scheme: string, response: string) {
  let plain: Socket;
  let socket: Socket;
  const respond: RequestListener = (request, reply) => {
    socket = request.socket;
    reply.end();
  };
  const server =
    scheme === 'http' ? createHttpServer(respond) : createHttpsServer(authority.issue('127.0.0.1'), respond);
  server.on('connection', (accepted: Socket) => (plain = accepted));
  const call = { url: new URL(`${scheme}://127.0.0.1:${await listen(t, server)}`), tls: { ca: authority.ca } };
  const { send } = setupSender(t, { connectionsPerOrigin: 1 });
  answered(await send(call));
  const mayStillSend = () => {
    socket.write(response);
    plain.resetAndDestroy();
    return true;
  };
  const result = await send({ ...call, body: Buffer.alloc(6_000_000), mayStillSend });
  t.equal(answered(await send(call)).answer.status, 200, 'the next call works');
  return result;
}

const responseOf = (status: number) => `HTTP/1.1 ${status} Status\r\ncontent-length: 2\r\n\r\nno`;

for (const scheme of ['http', 'https']) {
  t.test(`${scheme}: a 4xx decides although the write has failed`, async (t) => {
    const { answer } = answered(await upload(t, scheme, responseOf(413)));
    t.has(answer, { status: 413, excerpt: 'no', complete: true });
  });

  t.test(`${scheme}: after any other response, or none, the outcome is unknown`, async (t) => {
    for (const response of [responseOf(200), responseOf(307), responseOf(503), ''])
      t.match(
        await upload(t, scheme, response),
        strictly({ kind: 'no_answer', reason: 'reset', error: /write E/ }),
        response,
      );
  });
}
