/** The next step of one record, by what the state, the file, its job and the list say. */
import t from 'tap';
import { nextStep, type Situation, type Step } from '../../../../src/clients/sync/next-step.ts';
import type { Action, OpenJob, SyncRecord } from '../../../../src/clients/sync/record.ts';
import type { Trouble } from '../../../../src/clients/sync/troubles.ts';

const run = { deletes: true, needsIds: true, upserts: false, areManyGone: false };
const usual: Situation = {
  hash: 'same',
  job: undefined,
  tried: 'no',
  isIrreplaceable: false,
  isAnsweredIdTaken: false,
  sighting: undefined,
  mark: undefined,
  run,
};

const call = (action: Action) => ({ action, jobId: 'job', batchId: 'batch', batch: 1, hash: 'same' });
const confirmed: SyncRecord = { is: 'confirmed', id: '7', hash: 'same' };
const stale: SyncRecord = { is: 'stale', id: '7' };
const creating: SyncRecord = { is: 'creating', call: call('create') };
const updating: SyncRecord = { is: 'changing', id: '7', call: call('update') };
const deleting: SyncRecord = { is: 'changing', id: '7', call: call('delete') };

const changed = { hash: 'other' };
const left = { hash: undefined };
const leftToStay = { hash: undefined, run: { ...run, deletes: false } };
const hidden = { mark: 'unlisted', sighting: 'found' } as const;
const gone = { mark: 'unlisted', sighting: 'gone' } as const;
const job = (is: OpenJob['is'], state: string, more: Partial<OpenJob> = {}) => ({
  job: { is, state, idempotencyKey: 'old', ...more },
});
const failing = job('failing', 'scheduled');
const refused = job('failed', 'failed', { status: 422 });
const missing = job('missing', 'failed', { status: 404 });
const succeeded = (more: Partial<OpenJob> = {}) => job('succeeded', 'succeeded', more);

const send = (action: Action, replaces?: string): Step => ({ do: 'send', action, ...(replaces && { replaces }) });
const close = (before: Action): Step => ({ do: 'close', before });
const report = (trouble: Trouble): Step => ({ do: 'report', trouble });
const store = (record: SyncRecord | undefined, confirms?: Action): Step => ({ do: 'store', record, confirms });

const cases: [string, SyncRecord | undefined, Partial<Situation>, Step][] = [
  ['a new row', undefined, {}, send('create')],
  ['a new row at an API that upserts', undefined, { run: { ...run, upserts: true } }, send('update')],
  ['an unchanged row', confirmed, {}, { do: 'nothing', is: 'unchanged' }],
  ['a changed row', confirmed, changed, send('update')],
  ['a row that has left', confirmed, left, send('delete')],
  ['a row that has left, without --delete', confirmed, leftToStay, { do: 'nothing', is: 'absent' }],
  ['an adopted record', stale, {}, send('update')],
  ['a kept id without a row', { is: 'kept', id: '7' }, left, { do: 'nothing', is: 'kept' }],
  ['a forgotten create', { is: 'forgotten' }, {}, report('forgotten')],
  ['a displaced record', { is: 'displaced', formerId: '7' }, {}, report('id_reused')],

  ['a successful create', creating, succeeded({ id: '7' }), store(confirmed, 'create')],
  ['a create that a lookup has settled', creating, succeeded({ id: '7', isIndirect: true }), store(stale, 'create')],
  ['a create without an id', creating, succeeded(), report('no_id')],
  ['a create in doubt', creating, job('failed', 'failed', { isInDoubt: true }), report('in_doubt')],
  ['a held create', creating, job('held', 'held'), report('held')],
  ['a refused create of an earlier run', creating, refused, send('create', 'old')],
  ['a refused create of this run', creating, { ...refused, tried: 'yes' }, report('refused')],
  ['a failing create whose row has changed', creating, { ...failing, ...changed }, report('unfinished')],

  ['a successful update', updating, succeeded(), store(confirmed, 'update')],
  ['a failed update in doubt', updating, job('failed', 'failed', { isInDoubt: true }), close('update')],
  ['a failing update of an unchanged row', updating, failing, report('unfinished')],
  ['a failing update of a changed row', updating, { ...failing, ...changed }, close('update')],
  ['a failing update of a row that has left', updating, { ...failing, ...left }, close('delete')],
  ['a failing update of a record that stays', updating, { ...failing, ...leftToStay }, report('unfinished')],
  ['a retry in flight', updating, { ...job('failing', 'running'), ...changed }, report('unfinished')],
  ['an update that has not failed', updating, { ...job('going', 'ready'), ...changed }, report('unfinished')],
  ['a first 404', updating, { ...missing, tried: 'yes' }, report('missing')],
  ['a 404 in a second run', updating, { ...missing, tried: 'after_404' }, { do: 'read' }],
  ['a 404 of a found record', updating, { ...missing, tried: 'after_404', sighting: 'found' }, report('not_gone')],

  ['a successful DELETE', deleting, { ...succeeded({ method: 'DELETE' }), ...left }, store(undefined, 'delete')],
  ['a delete by PATCH', deleting, { ...succeeded(), ...left }, store({ is: 'kept', id: '7' }, 'delete')],
  ['an unsent delete whose row is back', deleting, job('going', 'ready', { isUnsent: true }), send('update', 'old')],
  ['a failing delete whose row is back', deleting, { ...failing, ...changed }, report('unfinished')],

  ['a key that is listed twice', confirmed, { ...changed, mark: 'twice' }, report('listed_twice')],
  ['a new row that fits a redacted key', undefined, { mark: 'redacted' }, report('redacted_key')],
  ['an unlisted record', confirmed, { mark: 'unlisted' }, { do: 'read' }],
  ['a hidden record', confirmed, hidden, report('unlisted')],
  ['a hidden record whose row has changed', confirmed, { ...hidden, ...changed }, send('update')],
  ['a hidden record whose row has left', confirmed, { ...hidden, ...left }, send('delete')],
  ['a gone record', confirmed, gone, send('create')],
  ['a gone record whose row has left', confirmed, { ...gone, ...left }, store(undefined, 'delete')],
  ['one of many gone records', confirmed, { ...gone, run: { ...run, areManyGone: true } }, report('many_gone')],
  ['a gone record with an adopted id', { ...stale, idIs: 'adopted' }, gone, report('unknown_id')],
];

const withoutUndefined = (step: Step) => JSON.parse(JSON.stringify(step));

for (const [title, record, facts, expected] of cases) {
  t.test(title, async (t) =>
    t.strictSame(withoutUndefined(nextStep(record, { ...usual, ...facts })), withoutUndefined(expected)),
  );
}
