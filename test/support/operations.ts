/** Jobs at an API that answers 202, on the harness for packs. */
import { passTime } from './counted-clock.ts';
import { response, usePackedJobs } from './packed-jobs.ts';

export const follow = {
  get: '/tasks/{/id}',
  rules: [
    { body: { '/status': 'done' }, then: 'success' },
    { body: { '/status': 'failed' }, then: 'fail' },
    { body: { '/status': 'odd' }, then: 'hold' },
  ],
};
export const following = (fields = {}) => ({
  rules: [{ status: 202, then: 'follow', follow: { ...follow, ...fields } }],
});
export const accepted = response(202, { id: 0 });
export const task = (status, fields = {}) => response(200, { status, ...fields });
export const document = (name, fields = {}) => ({
  idempotency_key: name,
  path: '/documents',
  body: { name },
  ...fields,
});

export async function useOperations(t, upstream = {}, ofPack = {}) {
  const store = await usePackedJobs(t, { idempotency_header: null, ...following(), ...upstream }, ofPack);
  return {
    ...store,
    async begin(...items) {
      await store.add(...items);
      await store.work(accepted);
    },
    /** Lets time pass, and returns the calls of one claim, such as `GET ab`. */
    async after(seconds, respond) {
      await passTime(store, seconds * 1000);
      return (await store.work(respond))
        .map(({ method, names }) => `${method} ${[...names].sort().join('')}`)
        .join(', ');
    },
  };
}
