/** `sluice/client`: the library for programs that submit batches. It does not import code of the service. */
export type { AccountListOptions, Accounts, AdminAccountListOptions } from './accounts.ts';
export {
  AdminClient,
  type ApiKeys,
  type Definitions,
  type Patchable,
  type Pausable,
  type WindowOptions,
} from './admin.ts';
export type { Answer, AnswerOptions, AnswerText } from './answers.ts';
export {
  type BatchEvent,
  type FailureOptions,
  type FileSettings,
  type GetBatchOptions,
  SluiceClient,
  type StoredResponse,
  type SubmitOptions,
} from './client.ts';
export { SluiceConnectionError, SluiceError } from './errors.ts';
export type { FollowOptions } from './events.ts';
export type { AnswerTableOptions, ItemFilter } from './exports.ts';
export type * from './generated/api-types.ts';
export type { JobActionOptions, JobsFilter, JobsTotal, RetryOptions } from './job-actions.ts';
export type { LineDefaults, SubmitLinesOptions } from './line-options.ts';
export type { LiveFetchOptions } from './live-fetch.ts';
export { SluiceLostLinesError } from './lost-lines.ts';
export type { Line, LineSource } from './ndjson.ts';
export type { Outage, PatienceOptions } from './patience.ts';
export type { ResultOptions } from './results.ts';
export { type RunOptions, SluiceRefusedError } from './run.ts';
export type { StopOptions } from './stops.ts';
export { LineSubmission, type Lines } from './submit-lines.ts';
export type { ApiAnswer, ApiRequest, CallOptions, ClientOptions, Query } from './transport.ts';
export type { LineVerdict } from './verdict-check.ts';
