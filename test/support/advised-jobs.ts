/** Jobs whose advice a test reads and follows. A test writes the API's responses. */
import type { Test } from 'tap';
import { useLookedUpJobs } from './looked-up-jobs.ts';

export async function useAdvisedJobs(t: Test, upstream = {}, options = {}) {
  const definition = { packs: [], lookups: [], outage: null, retry: { max_attempts: 1 }, ...upstream };
  const store = await useLookedUpJobs(t, definition, {}, options);
  const inject = (method, url, payload?, headers = {}) => store.app.app.inject({ method, url, payload, headers });
  /** Reads the batch of the job with this name. */
  const poll = async (name: string, path = '') =>
    (await store.get(`/v1/batches/${(await store.job(name)).batch_id}${path}`)).body;
  return {
    ...store,
    inject,
    poll,
    /** The poll's requests, such as `cause_fixed: retry a`. */
    async advised(name: string): Promise<string[] | undefined> {
      return (await poll(name)).advised_requests?.map(({ when, path, body: { filter, ...options }, idempotency_key }) =>
        [`${when}:`, /(\w+)(\?.*)?$/.exec(path)![1], idempotency_key ?? 'all', ...Object.keys(options)].join(' '),
      );
    },
    async follow(name: string, when: string | null) {
      const { method, path, body, headers } = (await poll(name)).advised_requests.find((each) => each.when === when);
      const response = await inject(method, path, body, headers);
      t.ok(response.statusCode < 300, path, { body: response.body });
      return response.json();
    },
    trySafeRetry: (filter = {}) =>
      store.send('/admin/dead-letter/redrive', { filter: { ...filter, safe_to_retry: true }, dry_run: true }),
  };
}
