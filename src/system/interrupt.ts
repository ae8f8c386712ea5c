/** Handles Ctrl-C and similar signals for commands that must clean up or print a result. */
import { print } from './terminal.ts';

/** By convention, 128 plus the number of SIGINT. */
export const interruptedCode = 130;

const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
export type StopSignal = (typeof stopSignals)[number];

/** Node resets the signals that its parent ignores, so it cannot know that it was started with `nohup`. */
export const hangUpAdvice =
  'a closed terminal (SIGHUP) stops Sluice, even under nohup; to keep it running, start it with setsid or in tmux';

let hasSignal = false;

export function wasInterrupted(): boolean {
  return hasSignal;
}

/**
 * The first signal aborts `stop`, and a later one asks to end at once. A SIGHUP never asks for that, because a terminal that closes
 * sends several: one from the shell, and one from the kernel. Returns a function that removes the listeners.
 */
export function stopOnSignals(
  stop: AbortController,
  { onFirst, onRepeat }: Record<'onFirst' | 'onRepeat', (signal: StopSignal) => void>,
): () => void {
  const onSignal = (signal: StopSignal) => {
    if (!stop.signal.aborted) {
      onFirst(signal);
      hasSignal = true;
      stop.abort();
    } else if (signal !== 'SIGHUP') onRepeat(signal);
  };
  for (const name of stopSignals) process.on(name, onSignal);
  return () => {
    for (const name of stopSignals) process.off(name, onSignal);
  };
}

/** The first signal aborts. A further Ctrl-C or SIGTERM ends the process at once, without a cleanup. */
export function listenForInterrupt(): { signal: AbortSignal; release: () => void } {
  const stop = new AbortController();
  const release = stopOnSignals(stop, {
    onFirst(signal) {
      if (signal === 'SIGHUP' && !hasSignal) print(`sluice: ${hangUpAdvice}`, 'stderr');
    },
    onRepeat: () => process.exit(interruptedCode),
  });
  return { signal: stop.signal, release };
}
