/** Decides what happens next to one record. It is pure; `rounds.ts` takes the step, and asks again. */
import { type Action, type Call, isUnfinished, type OpenJob, type SyncRecord } from './record.ts';
import type { Trouble } from './troubles.ts';

export type Step =
  /** `absent`: the key has left the file, and its record stays. */
  | { readonly do: 'nothing'; readonly is: 'unchanged' | 'absent' }
  /** undefined: the key has no record. */
  | { readonly do: 'store'; readonly record: SyncRecord | undefined; readonly confirms?: Action }
  /** `replaces`: the idempotency key of the failed job. */
  | { readonly do: 'send'; readonly action: Action; readonly replaces?: string | undefined }
  /** Cancels and dismisses the job. */
  | { readonly do: 'close'; readonly before?: Action }
  | { readonly do: 'await_proof'; readonly before: Action }
  | { readonly do: 'report'; readonly trouble: Trouble };

export interface Situation {
  /** Of the key's row. undefined: the file has none. */
  readonly hash: string | undefined;
  readonly job: OpenJob | undefined;
  /** Whether this run has submitted the job. After a 404, it says whether another record's update had succeeded by then. */
  readonly tried: 'no' | 'yes' | 'after_proof' | 'without_proof';
  /** Sluice has refused to replace the job, for example because its key has expired. */
  readonly isIrreplaceable: boolean;
  readonly run: RunFacts;
}

export interface RunFacts {
  readonly deletes: boolean;
  readonly needsIds: boolean;
  /** The API has no create, and an update makes a missing record. */
  readonly upserts: boolean;
  /** Whether an update of this run has got a plain 2xx. Only then can a 404 mean that a record is gone. */
  readonly proof: 'awaited' | 'given' | 'failed';
  /** Whether more records are gone than a run may delete. */
  readonly gone: 'counting' | 'few' | 'many';
}

const report = (trouble: Trouble): Step => ({ do: 'report', trouble });
const absent: Step = { do: 'nothing', is: 'absent' };

export function nextStep(record: SyncRecord | undefined, at: Situation): Step {
  const { hash, run } = at;
  if (record === undefined)
    return hash === undefined ? absent : { do: 'send', action: run.upserts ? 'update' : 'create' };
  switch (record.is) {
    case 'confirmed':
    case 'stale': {
      if (record.is === 'confirmed' && record.hash === hash) return { do: 'nothing', is: 'unchanged' };
      const action = wantedChange(at);
      if (action === undefined) return absent;
      return run.needsIds && record.id === undefined ? report('no_id') : { do: 'send', action };
    }
    case 'creating':
      return whileOpen(at.job!) ?? afterCreate(record.call, at.job!, at);
    case 'changing':
      return whileOpen(at.job!) ?? afterChange(record.id, record.call, at.job!, at);
    case 'forgotten':
      return needsAdoption('forgotten', at);
    case 'displaced':
      return record.call === undefined
        ? needsAdoption('id_reused', at)
        : endDisplacedCall(record, record.call, at.job!);
  }
}

export function plannedAction(step: Step): Action | undefined {
  if (step.do === 'send') return step.action;
  return 'before' in step ? step.before : undefined;
}

/** The call that an existing record needs if it is not confirmed. */
function wantedChange({ hash, run }: Situation): Action | undefined {
  if (hash !== undefined) return 'update';
  return run.deletes ? 'delete' : undefined;
}

function needsAdoption(trouble: Trouble, at: Situation): Step {
  return wantedChange(at) === undefined ? absent : report(trouble);
}

/** A record gets no further call until its job has ended. */
function whileOpen(job: OpenJob): Step | undefined {
  if (job.is === 'held' || job.is === 'blocked') return report(job.is);
  return isUnfinished(job) ? report('unfinished') : undefined;
}

/** Only a create that has surely had no effect is repeated. */
function afterCreate(call: Call, job: OpenJob, at: Situation): Step {
  if (job.is === 'deleted') return { do: 'store', record: { is: 'forgotten' } };
  if (job.is === 'suspect' || job.isInDoubt) return needsAdoption('in_doubt', at);
  if (job.is === 'succeeded') {
    return at.run.needsIds && job.id === undefined ? needsAdoption('no_id', at) : confirm(job.id, call);
  }
  if (at.hash === undefined) return afterClosing(job, { do: 'store', record: undefined });
  return at.tried === 'no' ? sendAgain('create', job, at) : reportFailure(job);
}

function afterChange(id: string | undefined, call: Call, job: OpenJob, at: Situation): Step {
  if (job.is === 'succeeded') return confirm(id, call);
  const action = wantedChange(at);
  const lacksId = at.run.needsIds && id === undefined;
  if (job.is === 'deleted' || action === undefined || lacksId) {
    return afterClosing(job, { do: 'store', record: { is: 'stale', id } });
  }
  const mayBeGone = job.is === 'missing' && !(at.run.upserts && action === 'update');
  if (mayBeGone) return afterMissing(action, job, at);
  return at.tried === 'no' ? sendAgain(action, job, at) : reportFailure(job);
}

/** A 404 can also come from a wrong path or a gateway. So it takes two runs, and a proof that updates work. */
function afterMissing(action: Action, job: OpenJob, at: Situation): Step {
  const { proof, gone } = at.run;
  switch (at.tried) {
    case 'no':
      return proof === 'awaited' ? { do: 'await_proof', before: action } : sendAgain(action, job, at);
    case 'yes':
      return report('missing');
    case 'without_proof':
      return report('unproven');
    case 'after_proof':
      if (gone !== 'few') return report(gone === 'many' ? 'many_gone' : 'missing');
      if (action === 'update') return sendAgain('create', job, at);
      return afterClosing(job, { do: 'store', record: undefined, confirms: 'delete' });
  }
}

/** The call would now reach another key's record. */
function endDisplacedCall(record: SyncRecord & { is: 'displaced' }, call: Call, job: OpenJob): Step {
  if (job.is === 'succeeded' && call.action === 'delete' && !call.provesNoValue) return confirm(undefined, call);
  if (job.state === 'running') return report('unfinished');
  return afterClosing(job, { do: 'store', record: { ...record, call: undefined } });
}

function confirm(id: string | undefined, { action, hash, provesNoValue }: Call): Step {
  if (provesNoValue)
    return { do: 'store', record: { is: 'stale', id }, ...(action === 'create' && { confirms: action }) };
  return { do: 'store', record: hash === undefined ? undefined : { is: 'confirmed', id, hash }, confirms: action };
}

/** `replaces` is atomic against a person's retry. But Sluice would hold the replacement of a job in doubt. */
function sendAgain(action: Action, job: OpenJob, { isIrreplaceable }: Situation): Step {
  const canReplace = job.state !== 'succeeded' && !job.isInDoubt && !isIrreplaceable;
  if (canReplace) return { do: 'send', action, replaces: job.idempotencyKey };
  return job.isClosed ? { do: 'send', action } : { do: 'close', before: action };
}

function afterClosing(job: OpenJob, step: Step): Step {
  return job.isClosed ? step : { do: 'close' };
}

function reportFailure({ is, status, state }: OpenJob): Step {
  if (is === 'suspect') return report('suspect');
  const isRefusal = state === 'failed' && status != null && status < 500;
  return report(isRefusal ? 'refused' : 'failed');
}
