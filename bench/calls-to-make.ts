/** The calls that the benches submit: small JSON bodies as a payment API takes them, keys that never come twice. */
import { realBody } from './real-body.ts';

/** `real` is about 2 kB. */
export type Bodies = 'tiny' | 'real';

export interface BenchItem {
  readonly idempotency_key: string;
  readonly body: object;
}

export function items(prefix: string, count: number, bodies: Bodies = 'tiny'): BenchItem[] {
  return Array.from({ length: count }, (_, i) => ({
    idempotency_key: `${prefix}-${i}`,
    body:
      bodies === 'real'
        ? realBody()
        : { amount: i, currency: 'eur', customer: `cus_${i}`, note: 'a note of some length, as such things have' },
  }));
}

interface BatchOptions {
  readonly size?: number;
  readonly bodies?: Bodies;
  readonly defaults?: object;
  /** Each item has a partition key of its own. */
  readonly ownKeys?: boolean;
}

/** Bodies of POST /v1/batches, ready to send: `count` items in batches of `size`, all to POST /charges of `upstream`. */
export function batches(
  upstream: string,
  prefix: string,
  count: number,
  { size = 1000, bodies = 'tiny', defaults = {}, ownKeys = false }: BatchOptions = {},
): string[] {
  const all = items(prefix, count, bodies).map((item) =>
    ownKeys ? { ...item, partition_key: item.idempotency_key } : item,
  );
  const forAll = { upstream, method: 'POST', path: '/charges', ...defaults };
  return Array.from({ length: Math.ceil(count / size) }, (_, i) =>
    JSON.stringify({ defaults: forAll, items: all.slice(i * size, (i + 1) * size) }),
  );
}
