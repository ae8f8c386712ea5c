/**
 * The upload of `sluice submit`. The service gives each line a verdict: accepted, duplicate, conflict or rejected. This
 * file counts the verdicts while they arrive, shows the progress, and prints the refused lines to stderr.
 */
import { textOf } from '../../../system/text-file/sentence.ts';
import type { LineVerdict } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { IssueLines } from './issue-lines.ts';
import type { ItemPipe } from './item-pipe.ts';
import type { SubmitPlan } from './plan-submit.ts';
import { callsOfPipe } from './run/plan-pipe.ts';
import { batchName } from './submission-options.ts';
import { CheckedUpload, type UploadOrder } from './upload/checked-upload.ts';

/** The number of refused lines in the JSON result. Further ones are counted. */
const maxListed = 100;

interface SubmitOrder extends Pick<UploadOrder, 'client' | 'defaults' | 'options' | 'signal' | 'view'> {
  readonly file: string;
  readonly input: Calls | ItemPipe;
  readonly plan: SubmitPlan;
}

/** The members have the names that they have in the output of `--json`. */
export function noVerdicts() {
  const counts = { total: 0, accepted: 0, duplicate: 0, conflict: 0, rejected: 0 };
  return { counts, replayed: 0, needs_retry: 0, not_taken: [] as object[] };
}

export class SubmitUpload {
  readonly order: SubmitOrder;
  verdicts = noVerdicts();
  readonly #upload: CheckedUpload;
  #issues: IssueLines;

  constructor(order: SubmitOrder) {
    const { file, input, options, plan, view } = order;
    this.order = order;
    this.#issues = new IssueLines(view, input.unit);
    const isPipe = !('kind' in input);
    this.#upload = new CheckedUpload({
      ...order,
      calls: isPipe ? callsOfPipe(input) : input,
      isPipe,
      lines: plan.lines,
      idempotencyKey: options.key ?? plan.idempotencyKey,
      sending: {
        name: isPipe ? undefined : batchName(file),
        onBreak: (error, ms) => view.say(`${error.message}; retrying in ${(ms / 1000).toFixed(1)} s`),
      },
      onRestart: () => {
        this.#issues = new IssueLines(view, input.unit);
        this.verdicts = noVerdicts();
      },
    });
  }

  get submission() {
    return this.#upload.submission;
  }

  async send(): Promise<void> {
    const { input, plan, signal, view } = this.order;
    try {
      for await (const verdict of this.#upload.verdicts()) {
        this.#count(verdict);
        view.show(this.verdicts.counts.total, input.total, this.countWords());
      }
    } finally {
      view.end();
      const { batchId, warnings } = this.submission;
      const refusals = (['conflict', 'rejected'] as const).filter((each) => this.verdicts.counts[each] > 0);
      this.#issues.end(refusals.map((each) => `GET /v1/batches/${batchId}/items?verdict=${each}`).join(', '), warnings);
      // After Ctrl-C, the service may not have responded with the batch's id yet, so look the batch up by its key.
      if (signal.aborted) await this.submission.findBatch();
    }
    for (const note of plan.notes ?? []) view.say(textOf(note));
  }

  countWords(): string {
    const { accepted, duplicate, conflict, rejected } = this.verdicts.counts;
    return `accepted ${accepted}, duplicate ${duplicate}, conflict ${conflict}, rejected ${rejected}`;
  }

  #count(verdict: LineVerdict): void {
    this.verdicts.counts.total += 1;
    this.verdicts.counts[verdict.verdict] += 1;
    if (verdict.replayed) this.verdicts.replayed += 1;
    if (verdict.needs_retry) this.verdicts.needs_retry += 1;
    if (verdict.verdict === 'accepted') return;
    const { index, idempotency_key, errors = [] } = verdict;
    const line = this.order.input.numberOf(index);
    this.#issues.tell(line, verdict);
    if (verdict.verdict === 'duplicate' || this.verdicts.not_taken.length === maxListed) return;
    this.verdicts.not_taken.push({ line, index, idempotency_key, verdict: verdict.verdict, errors });
  }
}
