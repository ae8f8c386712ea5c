/** What a run without a service adds to the definition of its upstream. It exists only in the memory of that run. */
import type { QuerySecret } from '../../decisions/credentials/query-secrets.ts';
import type { Expectation } from '../../decisions/outcome/expectation.ts';

export interface RunTerms {
  readonly expectation?: Expectation | undefined;
  readonly querySecrets?: readonly QuerySecret[] | undefined;
}

/** By the name of the upstream. */
export type TermsByUpstream = ReadonlyMap<string, RunTerms>;
