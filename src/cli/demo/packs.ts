/**
 * The content and the proof of `sluice demo --packs`: each job has one record, and the upstream takes many records in a call.
 * The proof is a pure function, so that tests can also show a failed one.
 */
import type { Answer, BatchInput, UpstreamDefinitionInput } from '../../clients/library/index.ts';
import type { RequestLog } from '../../testing/practice-api/request-log.ts';
import type { UpstreamOptions } from '../../testing/practice-api/upstream.ts';
import { type Scenario, seed } from './scenario.ts';
import { type Check, checkStarts, type QuotaTerms } from './starts.ts';

export const bulkPath = '/records';

/** Describes the bulk endpoint of the simulator. */
export const packEntry = {
  method: 'POST',
  path: bulkPath,
  items: '/records',
  max_items: 100,
  key: '/id',
  split_on: [400],
  results: [
    { list: '/results', key: '/id', then: 'success' },
    { list: '/errors', key: '/id', then: 'fail', rules: [{ body: { '/code': 'locked' }, then: 'retry' }] },
  ],
} satisfies NonNullable<UpstreamDefinitionInput['packs']>[number];

export const bulkUpstream = {
  seed,
  bulk: { path: bulkPath },
  faults: { cut: 0.1, failedLate: 0.05 },
} as const satisfies UpstreamOptions;

/** Describes `bulkUpstream` for the output. */
export const bulkUpstreamInWords = `${packEntry.max_items} records in a call, 10 % lost responses, 5 % 500 after the effect`;

/** Each hundredth record has no value, so the upstream refuses it. */
function recordOf(index: number): { id: string; value?: number } {
  const number = index + 1;
  return { id: `record-${number}`, ...(number % 100 !== 0 && { value: number }) };
}

export function recordBatch({ name, items, keyPrefix }: Scenario): BatchInput {
  const records = Array.from({ length: items }, (_, index) => recordOf(index));
  return {
    defaults: { upstream: name, method: 'POST', path: bulkPath },
    items: records.map((record) => ({ idempotency_key: keyPrefix + record.id, body: { records: [record] } })),
  };
}

/** Compares the answers that the service reports with the upstream's own records. */
export function provePacks(
  items: number,
  answers: readonly Pick<Answer, 'index' | 'state' | 'body'>[],
  log: RequestLog,
  terms: QuotaTerms,
): Check[] {
  const applied = log.requests.flatMap((call) => call.applied ?? []);
  const appliedIds = new Set(applied.map(({ id }) => id));
  const valid = Array.from({ length: items }, (_, index) => recordOf(index)).filter(({ value }) => value !== undefined);
  const done = valid.filter(({ id }) => appliedIds.has(id)).length;
  const twice = applied.length - appliedIds.size;
  const own = answers.filter(({ index, state, body }) => {
    const { id, value } = recordOf(index);
    return state === (value === undefined ? 'failed' : 'succeeded') && (body as { id?: string } | null)?.id === id;
  }).length;
  const ownOf = `of ${items}, including ${items - valid.length} errors for invalid records`;
  return [
    checkStarts(log, terms),
    { holds: done === valid.length, what: 'records applied', count: done, of: `of ${valid.length} valid records` },
    { holds: twice === 0, what: 'applied twice', count: twice, of: '' },
    { holds: own === items, what: 'jobs with their own answer', count: own, of: ownOf },
  ];
}
