/** The erasure of jobs whose refusal has stopped a lane. */
import t from 'tap';
import { hasMarker, marker } from '../../../support/marker.ts';
import { response, usePackedJobs } from '../../../support/packed-jobs.ts';

t.test('a stop keeps no message of an erased job after a later job was refused too', async (t) => {
  const store = await usePackedJobs(t, {}, {}, { fresh: true });
  const metadata = { user: 1 };
  await store.add({ idempotency_key: 'a', metadata }, { idempotency_key: 'b', metadata });
  for (const _ of 'ab') await store.work(response(401, { message: marker }), 1);
  await store.add({ idempotency_key: 'c', headers: { 'x-user': '2' } });
  t.strictSame(await store.names(response(401, { message: 'unknown user' })), ['c']);
  t.has(await store.send('/v1/jobs/erase', { filter: { metadata } }), { changed: 2 });
  const explained = JSON.stringify(await store.job('c', '/explain'));
  t.notOk(hasMarker(explained));
  t.match(explained, /unknown user/);
});
