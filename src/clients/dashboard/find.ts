/** Finds everything that a page shows under this name: batches, jobs, labels, ordering keys, accounts, paths, upstreams, limits and queues. */

import type { BatchItem, BatchSummary, JobSummary, LookUpReceiptsData } from '../library/generated/api-types.ts';
import { isNotFound } from '../library/not-found.ts';
import type { Query } from '../library/transport.ts';
import { call } from './api.ts';
import { type DefinitionKind, definitionNames } from './definition-names.ts';
import { shortId } from './format.ts';
import { findInOtherTenants } from './other-tenants.tsx';
import { headlineOf } from './pages/job-columns.tsx';
import { type Page, readPage } from './read-page.ts';
import { link } from './route.ts';
import { forTenant } from './tenants.tsx';

export interface Match {
  readonly kind: string;
  readonly name: string;
  readonly address: string;
  /** What the page at the address may not show. The match is then listed, even if it is the only one. */
  readonly note?: string;
}

/** Of each kind. A link to a list stands for the others. */
const maxMatches = 10;
const uuid = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
const short = /^#?[0-9a-f]{8}$/i;
const isFound = ({ kind }: Match): boolean => kind !== 'List';

/** @param onSlow called before it reads what has no index: short ids, and the names, accounts and paths of older work */
export async function find(text: string, onSlow: () => void): Promise<Match[]> {
  const [byKey, recent, ...others] = await Promise.all([
    findInList('jobs', { idempotency_key: text }, jobMatch),
    // Also by correlation id, which a job has from its batch.
    findInList('batches', { search: text }, batchMatch, 1),
    findDefinitions(text, 'upstreams', 'API', (name) => link('upstreams', name)),
    findDefinitions(text, 'rate-limits', 'Limit', (name) => link('limits', name)),
    findDefinitions(text, 'queues', 'Queue', (queue) => link('jobs', null, { queue })),
    findRejection(text),
    ...jobLists(text).map((list) => findJobList(list, false)),
  ]);
  const isId = uuid.test(text);
  const isRecentId = recent.some(({ address }) => address === link('batches', text.toLowerCase()));
  const byShortId = (pages?: number) =>
    short.test(text) ? findInList('jobs', { short_id: text }, jobMatch, pages) : [];
  const found = [...others.flat(), ...recent, ...byKey, ...(isId && !isRecentId ? await findById(text) : [])];
  if (found.some(isFound)) {
    if (!recent.some(isFound)) found.push(...(await byShortId(1)));
    // The only match of a key or an id opens at once, without the offer to search on.
    return (isId || byKey.length > 0) && found.filter(isFound).length === 1 ? found.filter(isFound) : found;
  }
  onSlow();
  const older = await Promise.all([findInList('batches', { search: text }, batchMatch), byShortId()]);
  if (older.flat().some(isFound)) return older.flat();
  const further = jobLists(text).flatMap((list) => [findJobList(list, true), findJobListElsewhere(list)]);
  return [...older, ...(await Promise.all(further))].flat();
}

interface JobList extends Omit<Match, 'address'> {
  readonly filter: Record<string, string>;
}

function jobLists(text: string): JobList[] {
  // A person may copy a call from a list, with its method.
  const path = text.replace(/^[A-Z]+ (?=\/)/, '');
  return [
    { kind: 'Label', name: text, filter: { label: text } },
    { kind: 'Ordering key', name: text, filter: { ordering_key: text } },
    { kind: 'Account', name: text, filter: { partition_key: text } },
    ...(path.includes('/') ? [{ kind: 'Path', name: path, filter: { path_contains: path } }] : []),
  ];
}

/** @param isThorough it reads many pages, and offers the list if even these leave jobs unread */
async function findJobList({ kind, name, filter }: JobList, isThorough: boolean): Promise<Match[]> {
  const request = { query: { ...filter, limit: 1 } };
  const page = await (isThorough ? readPage('/v1/jobs', request) : call<Page<unknown>>('GET', '/v1/jobs', request));
  const address = link('jobs', null, filter);
  if (page.items.length > 0) return [{ kind, name, address }];
  return isThorough && page.next_cursor !== null ? [{ kind, name: `Search older jobs for ${name}`, address }] : [];
}

async function findJobListElsewhere({ kind, name, filter }: JobList): Promise<Match[]> {
  const { tenants } = await findInOtherTenants('/v1/jobs', filter);
  return tenants.map((tenant) => ({
    kind,
    name: `${name} in the tenant ${tenant}`,
    address: forTenant(tenant, link('jobs', null, filter)),
  }));
}

async function findDefinitions(text: string, of: DefinitionKind, kind: string, addressOf: (name: string) => string) {
  const names = (await definitionNames(of)).filter((name) => name.toLowerCase().includes(text.toLowerCase()));
  return names.map((name): Match => ({ kind, name, address: addressOf(name) }));
}

async function findRejection(key: string): Promise<Match[]> {
  const [found] = (await call<LookUpReceiptsData>('POST', '/v1/receipts/lookup', { body: { keys: [key] } })).items;
  if (found?.state !== 'unknown_key' || found.rejection === undefined) return findRecentRejection(key);
  return [itemMatch(key, found.rejection.batch_id, 'rejected', found.rejection.message)];
}

/**
 * A receipt has no rejection if its key has a job, and the edit of a row shares only the label with the row's job. No
 * index finds such items, so this reads the latest batches that have not accepted all items.
 */
async function findRecentRejection(text: string): Promise<Match[]> {
  const read = async <T>(path: string, query: Query) => (await call<Page<T>>('GET', path, { query })).items;
  const batches = await read<BatchSummary>('/v1/batches', { limit: 100, callbacks: 'false' });
  const lists = batches.flatMap(({ batch_id: id, counts }) =>
    (['rejected', 'conflict'] as const).filter((verdict) => counts[verdict] > 0).map((verdict) => ({ id, verdict })),
  );
  for (const { id, verdict } of lists.slice(0, maxMatches)) {
    const items = await read<BatchItem>(`/v1/batches/${id}/items`, { verdict, limit: 1_000 });
    const item = items.find(({ idempotency_key: key, label }) =>
      [key, label, label?.match(/: (.*)/)?.[1]].includes(text),
    );
    if (item === undefined) continue;
    const filter = item.idempotency_key === text ? { idempotency_key: text } : { label: text };
    const [newest] = await read<JobSummary>('/v1/jobs', { ...filter, limit: 1 });
    // Ids sort by time. The job of a later batch has corrected the item.
    return newest && newest.batch_id > id ? [] : [itemMatch(text, id, verdict, item.errors[0]?.message)];
  }
  return [];
}

function itemMatch(name: string, batchId: string, verdict: 'rejected' | 'conflict', message = ''): Match {
  const note = `${verdict === 'rejected' ? 'Rejected' : 'In conflict'} in the batch ${shortId(batchId)}: ${message}`;
  return { kind: 'Item', name, address: link('batches', batchId, { verdict }), note };
}

async function findById(id: string): Promise<Match[]> {
  for (const [list, matchOf] of Object.entries({ jobs: jobMatch, batches: batchMatch })) {
    try {
      return [matchOf(await call('GET', `/v1/${list}/${id}`))];
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
  }
  return [];
}

function batchMatch({ batch_id: id, name, correlation_id }: BatchSummary): Match {
  return { kind: 'Batch', name: `${name ?? correlation_id ?? ''} ${shortId(id)}`.trim(), address: link('batches', id) };
}

function jobMatch(job: JobSummary): Match {
  return { kind: 'Job', name: `${headlineOf(job)} ${shortId(job.job_id)}`, address: link('jobs', job.job_id) };
}

async function findInList<T>(
  list: string,
  filter: Record<string, string>,
  matchOf: (item: T) => Match,
  pages?: number,
) {
  const page = await readPage<T>(`/v1/${list}`, { query: { ...filter, limit: maxMatches } }, pages);
  const matches = page.items.map(matchOf);
  if (page.next_cursor === null) return matches;
  return [...matches, { kind: 'List', name: `Search all ${list}`, address: link(list, null, filter) }];
}
