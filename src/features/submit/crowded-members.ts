/**
 * Finds an object with far more members than its schema allows. It gets one error before the schema sees it,
 * because the schema would take seconds to make an error for each of a million members.
 */
import type { Issue } from '../../system/errors.ts';
import { isObject } from '../../system/json/members.ts';

/** Far more than the number of fields. */
const maxMembers = 100;

/** Leaves out the items. */
export function crowdedEnvelope(batch: unknown): Issue | null {
  if (!isObject(batch)) return null;
  return crowded(batch, '') ?? crowdedItem(batch.defaults, '/defaults') ?? crowded(batch.callback, '/callback');
}

export function crowdedItem(item: unknown, pointer: string): Issue | null {
  if (!isObject(item)) return null;
  const { headers, costs } = item;
  return crowded(item, pointer) ?? crowded(headers, `${pointer}/headers`) ?? crowded(costs, `${pointer}/costs`);
}

function crowded(value: unknown, pointer: string): Issue | null {
  const count = isObject(value) ? Object.keys(value).length : 0;
  if (count <= maxMembers) return null;
  return { pointer, code: 'invalid', message: `has ${count} members, at most ${maxMembers} are allowed` };
}
