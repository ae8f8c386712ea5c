/** An operator who finds no job may have looked in the wrong tenant. */
import type { SluiceClient } from '../library/index.ts';

/** Empty if the key cannot act for another tenant. Advice never changes how a command ends. */
export async function tenantAdvice(client: SluiceClient, signal: AbortSignal): Promise<string[]> {
  const me = await client.me({ signal }).catch(() => undefined);
  if (!me?.keys_enabled || !me.scopes.includes('admin')) return [];
  return [`Sluice looked only in the tenant ${me.tenant}. For the jobs of another tenant, add --tenant NAME.`];
}
