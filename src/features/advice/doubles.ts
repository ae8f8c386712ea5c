/** The rule that ends repeats which may each store a record (`fn.risky_status`). Pure. */
import { isGatewayTimeout } from '../../system/job-values.ts';
import { putFirst } from './refusal.ts';
import { type Words, words } from './say.ts';

export function describeHoldRule(
  { upstream, method }: { readonly upstream: string; readonly method: string },
  status: number,
): Words {
  const rule = { ...(!isGatewayTimeout(status) && { method }), status, then: 'hold' };
  return words`${isGatewayTimeout(status) ? 'To stop the repeats' : 'If it has taken effect more than once'}, ${putFirst(upstream, rule)}`;
}

/** @param hasKeys the upstream sends idempotency keys */
export function describeRisk(status: number, hasKeys: boolean): string {
  return `Each repeat after a ${status} can take effect again${hasKeys ? ' if the API ignores the key' : ''}`;
}
