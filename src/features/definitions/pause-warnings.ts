/** Upstreams, queues and windows belong to no tenant. An operator who acts for one may expect a pause to spare the others. */
import { defaultTenant } from '../../system/access.ts';

/**
 * The warnings for the response to a pause or resume under `/admin`.
 * @param tenant the tenant that the request acts for
 */
export function pauseWarnings(tenant: string): string[] {
  if (tenant === defaultTenant) return [];
  return [
    `a pause or resume concerns all tenants, not only ${tenant}. To stop one tenant, pause a queue that no other tenant uses, or cancel its jobs by filter`,
  ];
}
