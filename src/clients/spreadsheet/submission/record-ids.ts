/**
 * Guesses whether a POST and a DELETE concern the same record, for `undone-rows.ts`. `DELETE /orders/7` names the
 * record 7 of the collection `/orders`. A `POST /orders` has surely made that record if its answer is `{"id":7}`, and
 * probably if its body has `"order_no":7`. With only `"quantity":7`, the match is chance. This file splits such URLs,
 * and ranks each value of a body by how much its name looks like the record's id.
 */
import { percentDecoded } from '../../../system/request/percent-decoded.ts';
import { jsonValue } from './respelled-keys.ts';

/** A number of up to seven digits may as well be a quantity, a price, or the id of another kind of record. */
const smallNumber = /^-?\d{1,7}(\.\d+)?$/;
const idName = /^(|(external)?id|uu?id|pk|key|number|no|nr|code|sku|ref|slug|login|e?mail|(user)?name)$/;
/** Members that only wrap the record, as in `{"data":{"id":7}}`. */
const wrapper = /^(data|results?|response|items?|records?|fields|properties|attributes)$/;
const maxDepth = 5;

/** How surely a value of a POST names the record that it has made. */
export const Claim = { otherMember: 0, likeId: 1, id: 2, idInAnswer: 3 } as const;

/** The URL without a slash at the end of its path. */
export function collectionOf(url: string): string {
  return url.replace(/^([^?]*?)\/?(\?|$)/, '$1$2');
}

/** Splits off the last segment: `/c/7?v=2` is the record `7` of `/c?v=2`. */
export function recordOf(url: string): { readonly collection: string; readonly id: string } {
  const [path = '', query = ''] = collectionOf(url).split(/(\?.*)/);
  const at = path.lastIndexOf('/');
  return { collection: path.slice(0, at) + query, id: percentDecoded(path.slice(at + 1)) };
}

/** Numbers become strings, so that a long id keeps its digits. */
export function parseAsTexts(json: string): unknown {
  return JSON.parse(json.replace(jsonValue, (value) => (value[0] === '"' ? value : `"${value}"`)));
}

/**
 * Returns each value of a body, and the `Claim` of its member. At `/orders`, `id` and `data.id` are the id, and `order_no` is
 * like one, but `quantity`, `customer_id` and `customer.id` are other members.
 */
export function valuesIn(body: unknown, collection: string): Array<readonly [string, number]> {
  const plural = plainName(recordOf(collection).id);
  // The words for one record of the collection, such as `order` for `/orders`, or `company` for `/companies`.
  const kinds = [plural, plural.replace(/s$/, ''), plural.replace(/es$/, ''), plural.replace(/ies$/, 'y')];
  const isId = (name: string) =>
    idName.test(name) || kinds.some((kind) => name.startsWith(kind) && idName.test(name.slice(kind.length)));
  const claimOf = (name: string) => (name === 'id' ? Claim.id : isId(name) ? Claim.likeId : Claim.otherMember);
  const values: Array<readonly [string, number]> = [];
  // `isOwn`: the value belongs to the record itself, and not to a nested object such as its customer.
  function walk(value: unknown, name: string, isOwn: boolean, depth: number): void {
    if (typeof value === 'string' || typeof value === 'number')
      values.push([String(value), isOwn ? claimOf(plainName(name)) : Claim.otherMember]);
    if (typeof value !== 'object' || value === null || depth === maxDepth) return;
    const isRecord = isOwn && (depth === 0 || wrapper.test(plainName(name)) || kinds.includes(plainName(name)));
    if (Array.isArray(value)) for (const each of value) walk(each, name || 'items', isRecord, depth + 1);
    else for (const [member, each] of Object.entries(value)) walk(each, member, isRecord, depth + 1);
  }
  walk(body, '', true, 0);
  return values;
}

/** Whether the value can equal an id by chance. */
export function isCommon(value: string): boolean {
  return smallNumber.test(value);
}

function plainName(name: string): string {
  return name.toLowerCase().replace(/[-_. ]/g, '');
}
