/** Ends the process when its output is written. `process.exit` alone waits only briefly for a slow reader. */
import { systemClock } from './clock.ts';
import { interruptedCode, listenForInterrupt, wasInterrupted } from './interrupt.ts';
import { type Output, onWriteError, print, written } from './terminal.ts';

/** 128 plus the number of SIGPIPE, which Windows does not define. */
const brokenPipeCode = 141;
/** How long a reader has for the last lines of an interrupted command. */
const lastLinesMs = 200;

/** Open handles, such as a socket that its peer keeps alive, do not delay the exit. */
export async function exitAfterOutput(): Promise<never> {
  const giveUp = () => process.exit(interruptedCode);
  listenForInterrupt().signal.addEventListener('abort', giveUp);
  if (wasInterrupted()) void systemClock.sleep(lastLinesMs).then(giveUp);
  const [error] = await Promise.all([written('stdout'), written('stderr')]);
  if (error !== undefined) process.exitCode = reportStdoutError(error);
  process.exit();
}

/** For a command that only shows something, and so has nothing left to do when its reader closes the pipe. */
export function endWithReader(output: Output): void {
  onWriteError(output, ({ code }) => {
    if (isClosedPipe(code)) process.exit(brokenPipeCode);
  });
}

function isClosedPipe(code: string | undefined): boolean {
  return code === 'EPIPE' || code === 'ECONNRESET';
}

/** Returns the exit code. A reader such as `head` closes the pipe when it has enough, and that needs no message. */
export function reportStdoutError({ code, message }: NodeJS.ErrnoException): number {
  if (isClosedPipe(code)) return brokenPipeCode;
  // The terminal has closed.
  if (code === 'EIO' && wasInterrupted()) return interruptedCode;
  print(`sluice: the output is incomplete: ${message}`, 'stderr');
  return 1;
}
