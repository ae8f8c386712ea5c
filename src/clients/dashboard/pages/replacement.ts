/** The item that replaces a job, which a person edits. It stays JSON text, so long numbers keep their digits. Pure. */
import { membersOf, objectProblem, objectText } from '../../spreadsheet/json/json-object.ts';
import { indentJson } from '../format.ts';

const requestFields = ['method', 'path', 'headers', 'body', 'body_text', 'body_base64', 'payload_version'];
const placementFields = ['upstream', 'queue', 'partition_key', 'ordering_key', 'supersede', 'priority', 'run_at'];
const copiedFields = [...requestFields, ...placementFields, 'expires_at', 'cost', 'costs', 'label', 'metadata'];

/** What a job shows for a field that its item has left out. */
const unset = ['null', 'false', '0', '{}'];
const maskedValue = '"***"';

/** @param jobText the response to `GET /v1/jobs/{id}` */
export function draftReplacement(jobText: string, nowMs: number): string {
  const job = membersOf(jobText)!;
  const item = new Map([['idempotency_key', JSON.stringify(`replaces-${JSON.parse(job.get('job_id')!)}`)]]);
  for (const name of copiedFields) {
    const value = job.get(name);
    if (value === undefined || (name !== 'body' && unset.includes(value))) continue;
    const hasPassed = name.endsWith('_at') && Date.parse(JSON.parse(value)) <= nowMs;
    if (!hasPassed) item.set(name, value);
  }
  return indentJson(objectText(item));
}

/** The body of `POST /v1/batches`. It always has `replaces`, whatever the person wrote. Throws an Error for a person. */
export function buildReplacement(draft: string, oldKey: string): string {
  const item = membersOf(draft);
  if (item === undefined) throw new Error(`Nothing was replaced. Correct the item: ${objectProblem(draft)}`);
  for (const [name, value] of membersOf(item.get('headers') ?? '{}') ?? []) {
    if (value === maskedValue) throw new Error(`Nothing was replaced. Write the value of the header ${name} again.`);
  }
  return `{"items":[${objectText(new Map(item).set('replaces', JSON.stringify(oldKey)))}]}`;
}
