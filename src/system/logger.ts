/**
 * JSON lines on stdout, one per thing that happened.
 *
 * Only these fields of an error are logged: type, message, code, stack, and the same of its causes. Errors of drivers
 * and clients carry whole requests, parameters and row values, and those hold what our users send.
 */

import { type DestinationStream, type Logger, pino, stdTimeFunctions } from 'pino';
import { type Output, printLog } from './terminal.ts';

export type { Logger };

/** How many causes are followed: enough for wrapped driver errors, and an end where causes form a ring. */
const maxCauses = 5;

/** `level`: a pino level. `stream`: where to, if not to stdout. */
export function createLogger(level: string, stream: DestinationStream = logTo('stdout')): Logger {
  return pino({ level, timestamp: stdTimeFunctions.isoTime, serializers: { err: describeError } }, stream);
}

/** Writes each line at once, unless the reader has stalled. Drops a line that cannot be written, as on a full disk. */
export function logTo(output: Output): DestinationStream {
  return { write: (line) => printLog(line, output, droppedLine) };
}

/** Appears at every level, because the dropped lines can be errors. */
function droppedLine(count: number): string {
  let text = '';
  const write = (line: string) => {
    text = line;
  };
  createLogger('warn', { write }).warn(
    { dropped_lines: count },
    'log lines were dropped, because the log was not read',
  );
  return text;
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
