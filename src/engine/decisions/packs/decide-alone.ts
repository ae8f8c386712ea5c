/**
 * Sluice usually joins the jobs for a bulk endpoint into a pack. But some go alone, as in a FIFO queue. The endpoint
 * still reports a refused record inside a 200: `{"results": [], "errors": [{"id": "b"}]}`. So this file reads the lists
 * that the upstream's `packs` names in `results` for such a single job too. Here, the job `b` fails. Pure.
 *
 * Invariant: the lists can only take a success away. If they do not refuse the job, its response is judged as any
 * other.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import { listsDecideAt, type PackEntry } from '../../model/definitions/pack-entry.ts';
import { isCallback } from '../../model/jobs/callback.ts';
import type { CallResult } from '../../model/jobs/outcome.ts';
import { keptBytesOf } from '../outcome/answers/answer-body.ts';
import { answerUtf8, contentTypeOf } from '../outcome/answers/answer-text.ts';
import { decideDoubt } from '../outcome/doubts/unknown-outcome.ts';
import { messageOfAnswer } from '../outcome/errors/upstream-message.ts';
import { decideSettlement } from '../outcome/settle.ts';
import type { SettleContext, SettledJob, Settlement } from '../outcome/settlement.ts';
import { elementAnswer, withListRules } from './element-answer.ts';
import { findPackEntry, onlyElementOf } from './pack-element.ts';
import { readResults } from './read-results.ts';

export interface LoneElement {
  readonly entry: PackEntry;
  readonly bytes: Buffer;
}

export interface Refusal {
  readonly settlement: Settlement;
  /** What the job's element says. */
  readonly message: string | null;
}

/** null: the job is no call to a bulk endpoint with `results`, so no list can name it. */
export function findLoneElement(job: SettledJob, { packs }: Upstream): LoneElement | null {
  const entry = findPackEntry(packs, job);
  if (!entry?.results.length || job.body === null || job.bodyIsText || isCallback(job)) return null;
  const bytes = onlyElementOf(Buffer.from(job.body), entry);
  return bytes && { entry, bytes };
}

/** null: no list names the job with anything but `success`. */
export function decideAlone(
  job: SettledJob,
  upstream: Upstream,
  { entry, bytes }: LoneElement,
  result: CallResult,
  context: SettleContext,
): Refusal | null {
  if (result.kind !== 'answered' || !result.answer.complete || !listsDecideAt(entry, result.answer.status)) return null;
  const own = readResults(entry, [bytes], answerUtf8(result.answer.body, contentTypeOf(result.answer))).jobs[0]!;
  // The lists contradict each other about the job. It goes again only if a second call does no harm.
  if (own.kind === 'doubt' && own.isRefused) {
    const isRepeatable = entry.repeatable || job.supersede;
    const careful: Upstream = { ...upstream, on_unknown: isRepeatable ? 'resend' : 'hold' };
    return { settlement: { ...decideDoubt(job, careful, context, own.why), code: 'listed' }, message: own.why };
  }
  if (own.kind !== 'element' || own.meaning === 'success') return null;
  // Judge the job's element as if it were the whole response.
  const answer = elementAnswer(result.answer, own.bytes, keptBytesOf(upstream));
  const usual = decideSettlement(job, withListRules(upstream, own.list), { ...result, answer }, context);
  const isNotApplied = usual.outcome === 'error' || usual.outcome === 'throttled';
  const code = isNotApplied ? ({ code: 'not_applied', effect: 'none' } as const) : ({ code: 'listed' } as const);
  // `rule` must be an index into the upstream's rules, but a rule of the list has decided.
  return { settlement: { ...usual, ...code, rule: null }, message: messageOfAnswer(answer, usual.rule, usual.outcome) };
}
