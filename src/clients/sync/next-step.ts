/**
 * The rules of `sluice sync` for one record. From the row in the file, the entry in the state file (`record.ts`) and
 * the job of the record's last call, `nextStep` returns the one thing to do next. For example:
 * - The file has the row `mug`, and the state file has no entry: send a create.
 * - That create has succeeded with the id 17: store the id and the hash of the row.
 * - The row has another hash than the stored one: send an update.
 * - The create may have taken effect, but no answer confirms it: report that to the user, and do not repeat it.
 *
 * It is pure; `rounds.ts` carries out the step, and asks again. Begin at `followRecord`, which has one case for each
 * state of an entry. The functions after it handle the ways in which a job can end.
 */

import {
  type Action,
  type Call,
  type Identity,
  identityOf,
  isUnfinished,
  type OpenJob,
  type SyncRecord,
} from './record.ts';
import type { Sighting } from './sightings.ts';
import type { Trouble } from './troubles.ts';

export type Step =
  /**
   * `absent`: the row has left the file, but without `--delete`, its record stays. `kept`: the state only remembers the
   * id of a record without a row, and the report does not count it.
   */
  | { readonly do: 'nothing'; readonly is: 'unchanged' | 'absent' | 'kept' }
  /** Replaces the key's entry; undefined removes it. `confirms` is the call that the report counts as a success. */
  | { readonly do: 'store'; readonly record: SyncRecord | undefined; readonly confirms?: Action }
  /** The update was answered with `otherId`, which belongs to another key. Neither key's id can be trusted. */
  | { readonly do: 'cross'; readonly otherId: string }
  /** Submits a call. `replaces` is the idempotency key of the old job whose place the new job takes. */
  | { readonly do: 'send'; readonly action: Action; readonly replaces?: string | undefined }
  /** Cancels the job, and dismisses it so that it is not offered for a retry. `before` is the call that will follow. */
  | { readonly do: 'close'; readonly before?: Action }
  /** Asks the API whether the record exists. */
  | { readonly do: 'read' }
  | { readonly do: 'report'; readonly trouble: Trouble };

export interface Situation {
  /** The hash of the key's row. undefined: the file has no such row. */
  readonly hash: string | undefined;
  /** The job of the record's last call, until its outcome is stored in the entry. */
  readonly job: OpenJob | undefined;
  /** Whether this run has submitted the job. `after_404`: it repeats a call of an earlier run that has got a 404. */
  readonly tried: 'no' | 'yes' | 'after_404';
  /** Sluice has refused to replace the job, for example because its key has expired. */
  readonly isIrreplaceable: boolean;
  /** Another key has the id in the job's answer. */
  readonly isAnsweredIdTaken: boolean;
  /**
   * What this run's GET of the record has shown. `late`: the run could not wait for it. undefined: there was no GET.
   */
  readonly sighting: Sighting['is'] | undefined;
  readonly mark: ListMark | undefined;
  readonly run: RunFacts;
}

/**
 * Only with `--list`, which fetches all records from the API. What is wrong with a key in that list:
 * - `twice`: several records have the key.
 * - `id_taken`: its id or its listed record belongs to another key.
 * - `redacted`: the state has no id for it, and it fits a listed key in which Sluice has redacted a secret.
 * - `unlisted`: the fetch before the calls lacks its record.
 * - `vanished`, `differs`: a fetch after the calls lacks the record, or shows other values. That fetch may lag, so
 *   these two cause no call.
 */
export type ListMark = 'twice' | 'id_taken' | 'redacted' | 'unlisted' | 'vanished' | 'differs';

export interface RunFacts {
  /** The run has `--delete`. */
  readonly deletes: boolean;
  /** Updates or deletes name a record by the API's id, and not only by its key. */
  readonly needsIds: boolean;
  /** The API has no create, and an update makes a missing record. */
  readonly upserts: boolean;
  /** More records are gone than a run may delete. */
  readonly areManyGone: boolean;
}

type Changing = SyncRecord & { is: 'changing' };

const report = (trouble: Trouble): Step => ({ do: 'report', trouble });
const absent: Step = { do: 'nothing', is: 'absent' };

export function nextStep(record: SyncRecord | undefined, at: Situation): Step {
  return followMark(record, at) ?? followRecord(record, at);
}

export function plannedAction(step: Step): Action | undefined {
  if (step.do === 'send') return step.action;
  return 'before' in step ? step.before : undefined;
}

function followRecord(record: SyncRecord | undefined, at: Situation): Step {
  const { hash, run } = at;
  if (record === undefined)
    return hash === undefined ? absent : { do: 'send', action: run.upserts ? 'update' : 'create' };
  switch (record.is) {
    case 'confirmed':
      return record.hash === hash ? { do: 'nothing', is: 'unchanged' } : change(record, at);
    // The record exists, but its values are unknown.
    case 'stale':
      return change(record, at);
    // The state has only kept the id, as of an archived record.
    case 'kept':
      if (hash === undefined) return { do: 'nothing', is: 'kept' };
      return run.needsIds && record.id === undefined ? report('id_reused') : change(record, at);
    case 'creating':
      return whileOpen(at.job!) ?? afterCreate(record.call, at.job!, at);
    // An update or a delete was submitted.
    case 'changing':
      return (
        revokeDelete(record.call, at.job!, at) ??
        revokeUpdate(record, at.job!, at) ??
        whileOpen(at.job!) ??
        afterChange(record, at.job!, at)
      );
    // Sluice has deleted the job of the create, so it is unknown whether the record exists.
    case 'forgotten':
      return needsAdoption('forgotten', at);
    // The API has given the record's id to another key's record.
    case 'displaced':
      if (record.call === undefined) return needsAdoption('id_reused', at);
      return isDoneDelete(record.call, at.job!) ? confirmDelete(undefined) : endStrayCall(record, at.job!);
    // An update was answered with the id of another key.
    case 'crossed':
      if (record.call === undefined) return needsAdoption('wrong_id', at);
      return crossIds(at.job!, at) ?? endStrayCall(record, at.job!);
  }
}

/** Only with `--list`: the step for a key with a problem in the list. undefined: `followRecord` decides. */
function followMark(record: SyncRecord | undefined, at: Situation): Step | undefined {
  const { mark, job } = at;
  const action = mark && wantedChange(at);
  if (action === undefined || isUnfinished(job) || job?.is === 'held' || record?.is === 'crossed') return undefined;
  switch (mark!) {
    case 'twice':
      return report('listed_twice');
    case 'id_taken':
      return report('id_reused');
    case 'redacted':
      return action === 'update' ? report('redacted_key') : undefined;
    case 'vanished':
      return report('unlisted');
    case 'differs':
      return report('differs');
    case 'unlisted':
      if (job?.is === 'succeeded') return undefined;
      if (at.sighting !== 'found') return afterRead(action, identityOf(record), at);
      // A filter or a trash hides the record. Any call that is due is still made, because an update may bring it back.
      return record?.is === 'confirmed' && record.hash === at.hash ? report('unlisted') : undefined;
  }
}

function change({ id }: Identity, at: Situation): Step {
  const action = wantedChange(at);
  if (action === undefined) return absent;
  return at.run.needsIds && id === undefined ? report('no_id') : { do: 'send', action };
}

/** The call that an existing record needs if it is not confirmed. */
function wantedChange({ hash, run }: Situation): Action | undefined {
  if (hash !== undefined) return 'update';
  return run.deletes ? 'delete' : undefined;
}

/** The record's id is unknown or unsafe. If a call is due, the user must first give the id with `--adopt`. */
function needsAdoption(trouble: Trouble, at: Situation): Step {
  return wantedChange(at) === undefined ? absent : report(trouble);
}

/** A record gets no further call until its job has ended. */
function whileOpen(job: OpenJob): Step | undefined {
  if (job.is === 'held' || job.is === 'blocked') return report(job.is);
  return isUnfinished(job) ? report('unfinished') : undefined;
}

/** A row can vanish and return, as after an incomplete export. If its delete is still unsent, an update replaces it. */
function revokeDelete({ action }: Call, job: OpenJob, { hash, isIrreplaceable }: Situation): Step | undefined {
  if (action !== 'delete' || hash === undefined || !job.isUnsent || isIrreplaceable) return undefined;
  return { do: 'send', action: 'update', replaces: job.idempotencyKey };
}

/**
 * An update keeps failing, and its row has changed since. The old value may be the cause, and the retries can last for
 * a day, so the job is cancelled. The next round reads the job again before it sends the new call: a last retry may
 * have left the job in doubt, and Sluice would not send the replacement of such a job.
 */
function revokeUpdate({ call }: Changing, job: OpenJob, at: Situation): Step | undefined {
  return isOutdatedUpdate(call, job, at.hash, at.run.deletes) ? { do: 'close', before: wantedChange(at)! } : undefined;
}

/**
 * Whether a failed update waits for its retry, although its row has changed or is to be deleted.
 * @param hash of the key's row
 */
export function isOutdatedUpdate(call: Call, job: OpenJob, hash: string | undefined, deletes: boolean): boolean {
  // After a 202, the API is still at work on it.
  const awaitsRetry = job.is === 'failing' && job.state !== 'running' && !job.wasAccepted;
  return call.action === 'update' && awaitsRetry && call.hash !== hash && (hash !== undefined || deletes);
}

/** Only a create that has surely had no effect is repeated. */
function afterCreate(call: Call, job: OpenJob, at: Situation): Step {
  if (job.is === 'deleted') return { do: 'store', record: { is: 'forgotten' } };
  // `suspect`: a 2xx whose body looks like an error.
  if (job.is === 'suspect' || job.isInDoubt) return needsAdoption('in_doubt', at);
  if (job.is === 'succeeded') {
    const { id } = job;
    if (at.run.needsIds && id === undefined) return needsAdoption('no_id', at);
    // A success may not show which values the API has, as when a person has replaced the call or reported its result.
    // The entry then becomes `stale`, so an update follows.
    const provesRow = !call.provesNoValue && !job.isIndirect;
    const record: SyncRecord = provesRow ? { is: 'confirmed', id, hash: call.hash! } : { is: 'stale', id };
    return { do: 'store', record, confirms: 'create' };
  }
  if (at.hash === undefined) return afterClosing(job, { do: 'store', record: undefined });
  return at.tried === 'no' ? sendAgain('create', job, at) : reportFailure(job);
}

/** After an update or delete has ended. A failure from an earlier run is sent again; one from this run is reported. */
function afterChange(record: Changing, job: OpenJob, at: Situation): Step {
  if (job.is === 'succeeded') return afterSuccess(record, job, at);
  const action = wantedChange(at);
  const lacksId = at.run.needsIds && record.id === undefined;
  if (job.is === 'deleted' || action === undefined || lacksId) return afterClosing(job, storeStale(record));
  if (at.tried === 'no') return sendAgain(action, job, at);
  const mayBeGone = job.is === 'missing' && !(at.run.upserts && action === 'update');
  return mayBeGone ? afterMissing(action, record, at) : reportFailure(job);
}

function afterSuccess(record: Changing, job: OpenJob, at: Situation): Step {
  const { id, call } = record;
  if (call.action === 'delete') {
    if (call.provesNoValue) return storeStale(record);
    // A delete by POST, PUT or PATCH may only have archived the record, so the state keeps its id.
    return confirmDelete(job.method === 'DELETE' ? undefined : { is: 'kept', id });
  }
  // The success was established later, without the update's response, so the record's values are unknown. The update is
  // repeated, but only once in a run, because the repeat could end in the same way.
  if (job.isIndirect) return at.tried === 'no' ? storeStale(record) : report('failed');
  const crossing = crossIds(job, at);
  if (crossing !== undefined) return crossing;
  // For an update, `job.id` is set only if the answer has another id than the state.
  const idIs = job.id === undefined ? undefined : 'contested';
  if (call.provesNoValue) return { do: 'store', record: { is: 'stale', id, idIs: idIs ?? record.idIs } };
  return { do: 'store', record: { is: 'confirmed', id, idIs, hash: call.hash! }, confirms: 'update' };
}

/**
 * Notices an update that was answered with another key's id. After a 202, the id often names a task, so it is ignored.
 */
function crossIds({ id, wasAccepted }: OpenJob, { isAnsweredIdTaken }: Situation): Step | undefined {
  return isAnsweredIdTaken && !wasAccepted ? { do: 'cross', otherId: id! } : undefined;
}

/**
 * A 404 can also come from a wrong path, a gateway or a value in the row. So a record counts as gone only after a 404
 * in two runs, and a GET that confirms it.
 */
function afterMissing(action: Action, identity: Identity, at: Situation): Step {
  if (identity.idIs === 'contested') return report('id_changed');
  return at.tried === 'after_404' ? afterRead(action, identity, at) : report('missing');
}

/**
 * Asks for a GET of a record that seems to be gone. If it is gone, it is created again, or its delete counts as done.
 */
function afterRead(action: Action, { idIs }: Identity, at: Situation): Step {
  const { job, run } = at;
  switch (at.sighting) {
    case undefined:
      return { do: 'read' };
    case 'late':
      return report('missing');
    case 'unproven':
      return report('unproven');
    case 'found':
      return report('not_gone');
    case 'gone': {
      // The id itself may be wrong: a person has given it, or the last update was answered with another.
      if (idIs !== undefined) return report(idIs === 'adopted' ? 'unknown_id' : 'id_changed');
      if (run.areManyGone) return report('many_gone');
      if (action === 'delete')
        return job === undefined ? confirmDelete(undefined) : afterClosing(job, confirmDelete(undefined));
      const creation = run.upserts ? 'update' : 'create';
      return job === undefined ? { do: 'send', action: creation } : sendAgain(creation, job, at);
    }
  }
}

/** Cancels the call of a key whose id may belong to another key, because the call would change the wrong record. */
function endStrayCall(record: SyncRecord & { is: 'displaced' | 'crossed' }, job: OpenJob): Step {
  if (job.state === 'running') return report('unfinished');
  return afterClosing(job, { do: 'store', record: { ...record, call: undefined } });
}

function isDoneDelete({ action, provesNoValue }: Call, job: OpenJob): boolean {
  return job.is === 'succeeded' && action === 'delete' && !provesNoValue;
}

function confirmDelete(record: SyncRecord | undefined): Step {
  return { do: 'store', record, confirms: 'delete' };
}

function storeStale(record: SyncRecord): Step {
  return { do: 'store', record: { is: 'stale', ...identityOf(record) } };
}

/**
 * Sends a new call after a failed job. With `replaces`, Sluice swaps the jobs atomically, so a person cannot retry the
 * old one at the same time. But Sluice would not send the replacement of a job in doubt, so that job is closed first.
 */
function sendAgain(action: Action, job: OpenJob, { isIrreplaceable }: Situation): Step {
  const canReplace = job.state !== 'succeeded' && !job.isInDoubt && !isIrreplaceable;
  if (canReplace) return { do: 'send', action, replaces: job.idempotencyKey };
  return job.isClosed ? { do: 'send', action } : { do: 'close', before: action };
}

/** Returns `step` once the job can no longer be sent or retried. Until then, it asks to close the job. */
function afterClosing(job: OpenJob, step: Step): Step {
  return job.isClosed ? step : { do: 'close' };
}

function reportFailure(job: OpenJob): Step {
  if (job.is === 'suspect') return report('suspect');
  return report(isRefusal(job) ? 'refused' : 'failed');
}

/** Whether the API has objected to the call itself. A 408 or 429 says nothing about it. */
export function isRefusal({ state, status, isInDoubt }: OpenJob): boolean {
  return state === 'failed' && !isInDoubt && status != null && status < 500 && status !== 408 && status !== 429;
}
