/** Bodies as real APIs have them: nested, with unsorted members, and not ASCII. */
import { randomBytes, randomUUID } from 'node:crypto';

const headBytes = 100;
const lineBytes = 160;

/** An order of about this size. Its random parts keep it from compressing better than real data. */
export function order(bytes: number): object {
  const lines = Array.from({ length: Math.round((bytes - headBytes) / lineBytes) }, (_, nth) => ({
    sku: randomBytes(6).toString('hex'),
    title: `Théière 急須 № ${nth}`,
    price: { currency: 'eur', amount: 10.95 + nth },
    url: `https://example.com/items/${nth}`,
    tags: ['größe', 'new'],
  }));
  return { id: randomUUID(), customer: { name: 'Zoë', city: 'Kraków' }, lines };
}

export function newItems(count: number, body: () => object): Array<{ idempotency_key: string; body: object }> {
  return Array.from({ length: count }, () => ({ idempotency_key: randomUUID(), body: body() }));
}

export function tinyOrder(): object {
  return order(headBytes);
}

/** A row of a table, and a record of the mock API's list. */
export function product(nth: number): object {
  const price = 10.95 + (nth % 90);
  return { sku: `SKU-${nth}`, name: `Théière ${nth}`, category: `küche-${nth % 40}`, price, stock: nth % 500 };
}
