/** The names of all upstreams, limits or queues, for filters and for the search. */
import { may } from './access.ts';
import { namesIn } from './read-page.ts';

export type DefinitionKind = 'upstreams' | 'rate-limits' | 'queues';

/** Empty for a key without the scope `admin`, which can still see batches and jobs. */
export async function definitionNames(kind: DefinitionKind): Promise<string[]> {
  const names = may('admin') ? await namesIn(`/admin/${kind}`) : [];
  return kind === 'queues' ? [...new Set(['default', ...names])] : names;
}
