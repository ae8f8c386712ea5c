/** What a task of the worker works with, and how it tells the page of its progress. */
import type { SluiceClient } from '../../../library/index.ts';
import type { Step } from '../tasks.ts';

export interface Context {
  readonly client: SluiceClient;
  readonly signal: AbortSignal;
  readonly step: (doing: string, share?: number) => void;
}

/** Passes on only whole percents, so that a task can report each row. */
export function stepsTo(tell: (step: Step) => void): Context['step'] {
  let last: Step | undefined;
  return (doing, exact) => {
    const share = exact === undefined ? undefined : Math.floor(exact * 100) / 100;
    if (last?.doing === doing && last.share === share) return;
    last = share === undefined ? { doing } : { doing, share };
    tell(last);
  };
}
