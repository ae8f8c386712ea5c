/**
 * Finds the calls that a person has sent in place of a row's call. Suppose that the POST of row 7 was refused, and the
 * user has corrected it with Replace in the dashboard. That job has no row's idempotency key, so the list of the rows'
 * calls lacks it, and the corrected table would create the record again. A row's call is the last of its replacements.
 */
import { exactCanonicalJson } from '../../../system/json/canonical-json.ts';
import type { ListedCall } from '../../library/index.ts';
import { FirstIndexes } from '../calls/first-indexes.ts';
import { unlessGone } from '../expected-errors.ts';
import type { RowKey } from './item-keys.ts';
import { accountFilter } from './read-calls.ts';
import type { Submission } from './submission.ts';

export interface Replacement {
  /** The call of a row, with the parts of its key. */
  readonly first: ListedCall;
  readonly key: RowKey;
  readonly last: ListedCall;
  /** The rows that have the path and the body of `last`. */
  readonly equalRows: number[];
}

export class Replacements {
  readonly #jobsOfRows = new FirstIndexes();
  readonly #replaced: Array<Pick<Replacement, 'first' | 'key'>> = [];

  /** Notes each call that a row has made. */
  add(listed: ListedCall, key: RowKey): void {
    this.#jobsOfRows.add(listed.job_id, 0);
    if (listed.replaced_by !== undefined) this.#replaced.push({ first: { ...listed, body_json: null }, key });
  }

  /** Leaves out the replacements that rows have made, because the list has those. */
  async find(submission: Submission): Promise<Replacement[]> {
    const found: Replacement[] = [];
    for (const { first, key } of this.#replaced) {
      const last = await this.#readLast(submission, first);
      if (last !== undefined) found.push({ first, key, last, equalRows: [] });
    }
    if (found.length === 0) return found;
    const byRequest = Map.groupBy(found, ({ last: { path, body_json } }) => {
      return `${path} ${body_json === null ? '' : exactCanonicalJson(body_json)}`;
    });
    let index = 0;
    for await (const [, { parts }] of submission.calls.numberedItems!()) {
      for (const { equalRows } of byRequest.get(`${parts.path} ${parts.canonicalBody}`) ?? []) equalRows.push(index);
      index += 1;
    }
    return found;
  }

  async #readLast({ client, signal }: Submission, first: ListedCall): Promise<ListedCall | undefined> {
    let id = first.replaced_by!;
    while (this.#jobsOfRows.get(id) === undefined) {
      const job = await client.getJob(id, { signal }).catch(unlessGone);
      // The service has forgotten this call, as it forgets any other after its retention.
      if (job === undefined) break;
      if (job.replaced_by !== null) {
        id = job.replaced_by;
        continue;
      }
      const filter = { ...accountFilter(job), key_prefix: job.idempotency_key };
      // The list lacks the body of a PUT that has succeeded.
      const body = job.body == null ? null : JSON.stringify(job.body);
      for await (const listed of client.listCalls(filter, { signal })) {
        if (listed.job_id === id) return { ...listed, body_json: listed.body_json ?? body };
      }
      break;
    }
    return undefined;
  }
}
