/** Creates at an API that has no idempotency keys, but a search. A test writes the responses. */
import type { Test } from 'tap';
import { passTime } from './counted-clock.ts';
import type { Item } from './intake.ts';
import { lost, type Respond, response, type SentCall, usePackedJobs } from './packed-jobs.ts';

export const lookup = {
  method: 'POST',
  path: '/orders',
  key: '/ref',
  get: '/orders?ref={key}',
  list: '/orders',
  absent_after_s: 60,
};
export const order = (ref: string, fields = {}) => ({
  idempotency_key: ref,
  path: '/orders',
  body: { ref },
  ...fields,
});
export const listing = (...refs: string[]) => response(200, { orders: refs.map((ref) => ({ id: `id-${ref}`, ref })) });
export const findsAll = ({ names }: SentCall) => listing(names);
export const created = response(201, { id: 'new' });

export async function useLookedUpJobs(t: Test, upstream = {}, ofPack = {}, options = {}) {
  const store = await usePackedJobs(t, { idempotency_header: null, lookups: [lookup], ...upstream }, ofPack, options);
  /** Lets time pass, and returns the requests of one claim. */
  async function after(seconds: number, respond: Respond, slots = 20) {
    await passTime(store, seconds * 1000);
    const requests: string[] = [];
    await store.work((call, request) => {
      requests.push(`${call.method} ${request.path}`);
      return typeof respond === 'function' ? respond(call, request) : respond;
    }, slots);
    return requests;
  }
  return {
    ...store,
    after,
    async lose(...items: Item[]) {
      await store.add(...items);
      await store.work(lost);
    },
    async repeat(times: number, respond: Respond) {
      const requests: string[] = [];
      for (let round = 0; round < times; round += 1) requests.push(...(await after(1000, respond)));
      return requests;
    },
    results: async () => (await store.get('/v1/results')).body.items,
  };
}
