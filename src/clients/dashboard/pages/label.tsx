/** How the pages name an item or a job: by its label, because its key is often a hash. */
import type { JobSummary } from '../../library/generated/api-types.ts';
import { link } from '../route.ts';

interface Labelled {
  readonly label: string | null;
}

export function nameOf<Key>({ label, idempotency_key }: Labelled & { readonly idempotency_key: Key }): string | Key {
  return label?.trim() || idempotency_key;
}

export function callOf({ method, path, erased_at }: Pick<JobSummary, 'method' | 'path' | 'erased_at'>): string {
  return `${method} ${erased_at ? '(erased)' : path}`;
}

/** The link to the example of a group. */
export function Example({ of: { job_id, label } }: { readonly of: Labelled & { readonly job_id: string } }) {
  return <a href={link('jobs', job_id)}>{label?.trim() ? `See ${label}` : 'See one'}</a>;
}
