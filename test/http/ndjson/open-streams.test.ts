import { PassThrough } from 'node:stream';
import t from 'tap';
import { OpenStreams } from '../../../src/http/ndjson/open-streams.ts';
import { endOfTurn } from '../../../src/system/clock.ts';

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
