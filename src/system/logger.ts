/**
 * JSON lines on stdout, one per thing that happened.
 *
 * Only these fields of an error are logged: type, message, code, stack, and the same of its causes. Errors of drivers
 * and clients carry whole requests, parameters and row values, and those hold what our users send.
 */

import { type DestinationStream, destination, type Logger, pino, stdTimeFunctions } from 'pino';
import { dataFor, isTerminal, type Output } from './terminal.ts';

export type { Logger };

/** How many causes are followed: enough for wrapped driver errors, and an end where causes form a ring. */
const maxCauses = 5;

/**
 * A logger that writes synchronously, so that the last line before an exit is not lost. `level`: a pino level.
 * `stream`: where to, if not to stdout.
 */
export function createLogger(level: string, stream: DestinationStream = logTo('stdout')): Logger {
  return pino({ level, timestamp: stdTimeFunctions.isoTime, serializers: { err: describeError } }, stream);
}

/** Drops each line that cannot be written, and tries again with the next line, because a full disk may have room by then. */
export function logTo(output: Output): DestinationStream {
  const isForTerminal = isTerminal(output);
  let stream: DestinationStream | undefined;
  let endsInLine = false;
  const open = () =>
    destination({ fd: output === 'stdout' ? 1 : 2, sync: true })
      .on('write', () => {
        endsInLine = true;
      })
      // A stream that has failed would keep all unwritten lines in memory.
      .on('error', () => {
        stream = undefined;
      });
  return {
    write(line) {
      stream ??= open();
      // If the disk took only a part of the last line, this line must not continue that part.
      stream.write(`${endsInLine ? '\n' : ''}${dataFor(isForTerminal, line)}`);
      if (stream !== undefined) endsInLine = false;
    },
  };
}

interface ErrorDescription {
  type: string;
  message: string;
  code?: string;
  stack?: string;
  cause?: ErrorDescription;
  errors?: ErrorDescription[];
}

/** What a log line may say of an error; see the head of this file. */
export function describeError(error: unknown): ErrorDescription {
  return describe(error, maxCauses);
}

function describe(error: unknown, causesLeft: number): ErrorDescription {
  if (!(error instanceof Error)) return { type: typeof error, message: 'thrown, and not an Error' };
  const description: ErrorDescription = { type: error.name, message: error.message };
  if ('code' in error && typeof error.code === 'string') description.code = error.code;
  if (error.stack !== undefined) description.stack = error.stack;
  if (causesLeft > 0) {
    if (error.cause !== undefined) description.cause = describe(error.cause, causesLeft - 1);
    if (error instanceof AggregateError) {
      description.errors = error.errors.slice(0, maxCauses).map((each) => describe(each, 0));
    }
  }
  return description;
}
