import { openLookup } from '../../src/engine/io/attempt/steps/lookup.ts';

/** The request that a job sends after a call of it was lost. */
export function buildSearch(claimed, upstream, sources, traceparent = '') {
  const job = { ...claimed, step: 'lookup', outcomeUnknown: true };
  return openLookup(job, upstream).build(upstream, sources, traceparent);
}
