/** A JSON body of about 2 kB, as an order has it: nested, not ASCII, and with random ids that do not compress. */
import { randomBytes, randomInt, randomUUID } from 'node:crypto';

const words = 'Größe Kühlbox crème brûlée piñata żółty 東京 緑茶 подарок θάλασσα linen oak spare blue steel'.split(' ');

export function realBody(): object {
  return {
    id: randomUUID(),
    customer: { id: token(), name: phrase(2), address: { street: phrase(3), city: phrase(1), zip: randomInt(1e5) } },
    lines: Array.from({ length: 9 }, () => ({
      id: randomUUID(),
      product: { sku: token(), title: phrase(4), tags: [phrase(1), phrase(1)] },
      quantity: randomInt(1, 20),
      price: { cents: randomInt(1e6), currency: 'eur' },
    })),
  };
}

function token(): string {
  return randomBytes(12).toString('base64url');
}

function phrase(length: number): string {
  return Array.from({ length }, () => words[randomInt(words.length)]).join(' ');
}
