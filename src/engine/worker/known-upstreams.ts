/** Parses the definitions of upstreams that come with a claim. Each version of a definition is parsed once. */

import { schemas } from '../decisions/definitions/check-definitions.ts';
import { withFuseRules } from '../decisions/definitions/fuse.ts';
import type { StoredUpstream } from '../io/claim/claim-jobs.ts';
import type { Upstream } from '../model/definitions/definitions.ts';
import type { TermsByUpstream } from '../model/definitions/run-terms.ts';
import { fromStoredForm } from '../model/definitions/stored-form.ts';

/** If there are more, all are parsed again. */
const maxKept = 1_000;

export class KnownUpstreams {
  readonly #kept = new Map<string, { readonly updatedAt: number; readonly upstream: Upstream }>();
  readonly #mayIgnoreKeys: boolean;
  readonly #runTerms: TermsByUpstream | undefined;

  /** @param mayIgnoreKeys the APIs get idempotency keys, but may not honour them */
  constructor(mayIgnoreKeys = false, runTerms?: TermsByUpstream) {
    this.#runTerms = runTerms;
    this.#mayIgnoreKeys = mayIgnoreKeys;
  }

  /** By name. */
  read(stored: readonly StoredUpstream[]): ReadonlyMap<string, Upstream> {
    return new Map(stored.map((each) => [each.name, this.#parse(each)]));
  }

  #parse({ name, updatedAt, definition }: StoredUpstream): Upstream {
    const kept = this.#kept.get(name);
    if (kept?.updatedAt === updatedAt) return kept.upstream;
    // Fields of another version of the service are left out, and those that are missing get their defaults.
    const parsed = withFuseRules(schemas.upstreams.strip().parse(fromStoredForm(definition)) as Upstream);
    const upstream = this.#mayIgnoreKeys ? { ...parsed, mayIgnoreKeys: true, ...this.#runTerms?.get(name) } : parsed;
    if (this.#kept.size >= maxKept) this.#kept.clear();
    this.#kept.set(name, { updatedAt, upstream });
    return upstream;
  }
}
