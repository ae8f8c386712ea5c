/** The options of `submitLines`. */

import type { SluiceConnectionError, SluiceError } from './errors.ts';
import type { BatchInput, SubmitBatchParams } from './generated/api-types.ts';
import { checkNames } from './known-options.ts';
import type { PatienceOptions } from './patience.ts';
import type { CallOptions, Query } from './transport.ts';

/** Fields for lines that do not have them. They are sent as query parameters. */
export type LineDefaults = Omit<SubmitBatchParams, 'dry_run' | 'derive_keys' | 'name' | `callback_${string}`> & {
  readonly derive_keys?: NonNullable<BatchInput['derive_keys']>;
};

/** `patienceMs`: how long to repeat a broken stream. Default: as many attempts as for any other call. */
export interface SubmitLinesOptions extends CallOptions, PatienceOptions {
  /** The idempotency key of the submission. The same lines with the same key are the same batch. Default: random. */
  readonly idempotencyKey?: string | undefined;
  readonly defaults?: LineDefaults;
  /** What people call the batch, such as the name of its file. It does not decide whether two submissions are the same. */
  readonly name?: string | undefined;
  /** Where the service reports on the batch, as `callback` of `submitBatch`. */
  readonly callback?: BatchInput['callback'] | undefined;
  /**
   * Asks the service to respond only after the last line, as it does anyway if it notices a proxy. The source must then not wait
   * for a verdict. Default: true for a list, otherwise false.
   */
  readonly respondAfterRequest?: boolean | undefined;
  /** Called with the number of lines that are sent so far. After a break, the number begins again. */
  readonly onUpload?: ((sentLines: number) => void) | undefined;
  /** Called with the id of the batch as soon as it is known. */
  readonly onBatch?: (batchId: string) => void;
  /** Called before each wait after a broken stream. */
  readonly onBreak?: (error: SluiceError | SluiceConnectionError, waitMs: number) => void;
}

const optionNames = {
  idempotencyKey: true,
  defaults: true,
  name: true,
  callback: true,
  respondAfterRequest: true,
  onUpload: true,
  onBatch: true,
  onBreak: true,
  onOutage: true,
  patienceMs: true,
  signal: true,
} as const;
const defaultNames: Readonly<Record<keyof LineDefaults, true>> = {
  upstream: true,
  queue: true,
  method: true,
  path: true,
  partition_key: true,
  priority: true,
  run_at: true,
  expires_at: true,
  cost: true,
  max_attempts: true,
  timeout_ms: true,
  payload_version: true,
  correlation_id: true,
  derive_keys: true,
};

/** Throws a TypeError for an unknown name. */
export function checkOptions(options: SubmitLinesOptions): void {
  checkNames('submitLines', options, optionNames, (name) =>
    Object.hasOwn(defaultNames, name)
      ? `fields shared by all lines belong in defaults: { defaults: { ${name}: … } }`
      : undefined,
  );
  if (options.callback) checkNames('callback', options.callback, { upstream: true, path: true, events: true });
}

export function callbackParameters({ callback }: SubmitLinesOptions): Query {
  return {
    callback_upstream: callback?.upstream,
    callback_path: callback?.path,
    callback_events: callback?.events?.join(','),
  };
}
