import { PassThrough } from 'node:stream';
import t from 'tap';
import { OpenStreams } from '../../../../../src/features/submit/ndjson/open-streams.ts';
import { endOfTurn } from '../../../../../src/system/clock.ts';
import { useIntake } from '../../../../support/intake.ts';
import { linesOf, listen } from '../../../../support/stream-client.ts';

t.test('a tenant has at most 256 streams, and a broken one makes room', async (t) => {
  const streams = new OpenStreams();
  const responses = Array.from({ length: 256 }, () => new PassThrough());
  for (const response of responses) streams.add('a', response);
  t.throws(() => streams.add('a', new PassThrough()), { code: 'overloaded' });
  t.doesNotThrow(() => streams.add('b', new PassThrough()));
  responses[0]!.destroy();
  await endOfTurn();
  t.doesNotThrow(() => streams.add('a', new PassThrough()));
});

t.test('of 257 open streams, one gets a 503, and Node prints no warning', async (t) => {
  const open = await listen(t, await useIntake(t));
  const warnings = t.capture(process, 'emitWarning');
  const clients = Array.from({ length: 257 }, () => open());
  for (const [n, client] of clients.entries()) client.request.write(linesOf(`stream-${n}`, 1));
  const heads = await Promise.all(clients.map((client) => client.head));
  t.same(
    heads.map(({ statusCode }) => statusCode).filter((status) => status! >= 300),
    [503],
  );
  t.strictSame(warnings.args().map(String), []);
});
