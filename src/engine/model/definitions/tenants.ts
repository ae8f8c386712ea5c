/** `tenants`: who may call an upstream with its credentials. Each way to an upstream asks `whyExcluded`. Pure. */
import { ProblemError } from '../../../system/errors.ts';

/** The code of a rejected item and of a 403, and the reason of a held job. */
export const tenantNotAllowed = 'tenant_not_allowed';

export interface GuardedUpstream {
  readonly name: string;
  /** Absent: every tenant may call it. */
  readonly tenants: readonly string[] | null | undefined;
}

/** null: the tenant may call the upstream. The tenant reads this message, so it names no other tenant. */
export function whyExcluded(tenant: string, { name, tenants }: GuardedUpstream): string | null {
  if (tenants == null || tenants.includes(tenant)) return null;
  return `the tenant ${tenant} may not call the upstream ${name}; an operator can add it to "tenants" of that upstream`;
}

/** Throws ProblemError `tenant_not_allowed`. */
export function requireAllowedTenant(tenant: string, upstream: GuardedUpstream): void {
  const why = whyExcluded(tenant, upstream);
  if (why !== null) throw new ProblemError(tenantNotAllowed, why);
}
