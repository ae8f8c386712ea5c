/** Repeats an action on many jobs with its cursor, until the service has gone through them all. */
import type { JobsActionInput, JobsChanged } from './generated/api-types.ts';
import { checkNames } from './known-options.ts';
import { pause } from './retries.ts';
import type { CallOptions, Transport } from './transport.ts';

export type JobsFilter = JobsActionInput['filter'];

/** The sum of all requests so far. */
export type JobsTotal = Required<Omit<JobsChanged, 'next_cursor'>>;

export interface JobActionOptions extends CallOptions {
  /** Only counts. */
  readonly dryRun?: boolean | undefined;
  /** After each request. */
  readonly onProgress?: ((total: JobsTotal) => void) | undefined;
}

export interface RetryOptions {
  /** Takes only jobs in doubt that have a lookup, and sends a call only if its record is surely absent. */
  readonly lookOnly?: boolean | undefined;
}

const nothing = (): JobsTotal => ({
  changed: 0,
  skipped: 0,
  overtaken: 0,
  in_doubt: 0,
  by_state: {},
  partial_packs: [],
  warnings: [],
});

/** Most calls end within a second, but some take minutes. */
const erasePauses = { firstMs: 250, maxMs: 5_000 };

/** Begins again until no job is skipped. `skipped` counts only the jobs of the last pass. */
export async function eraseJobs(
  transport: Pick<Transport, 'call'>,
  filter: JobsFilter,
  options: JobActionOptions,
): Promise<JobsTotal> {
  let total = await actOnJobs(transport, 'erase', filter, options);
  for (let pauseMs = erasePauses.firstMs; total.skipped > 0 && !options.dryRun; pauseMs *= 2) {
    await pause(Math.min(pauseMs, erasePauses.maxMs), options.signal);
    total = await actOnJobs(transport, 'erase', filter, options, { ...total, skipped: 0 });
  }
  return total;
}

export async function actOnJobs(
  transport: Pick<Transport, 'call'>,
  action: string,
  filter: JobsFilter,
  options: JobActionOptions & RetryOptions,
  earlier = nothing(),
): Promise<JobsTotal> {
  checkNames<JobActionOptions>(`${action}Jobs`, options, {
    dryRun: true,
    onProgress: true,
    signal: true,
    ...(action === 'retry' && { lookOnly: true }),
  });
  refuseUndefined(filter);
  const { dryRun = false, onProgress, signal } = options;
  let total = earlier;
  let cursor: string | null = null;
  do {
    // Without a cursor, the repeat of a retry would also take the jobs that have failed again.
    const repeatable = action !== 'retry' || dryRun || cursor !== null;
    const request = {
      body: { filter, dry_run: dryRun, cursor, look_only: options.lookOnly },
      repeatable,
      signal,
    };
    const body: JobsChanged = await transport.call('POST', `/v1/jobs/${action}`, request);
    total = sumOf(total, body);
    onProgress?.(total);
    cursor = body.next_cursor;
  } while (cursor !== null);
  return total;
}

/** JSON leaves such a member out, so the filter would select more jobs than it seems to. */
function refuseUndefined(filter: JobsFilter): void {
  JSON.stringify(filter, (name, value: unknown) => {
    if (value === undefined) throw new TypeError(`the filter has no value for "${name}"`);
    return typeof value === 'bigint' ? 0 : value;
  });
}

function sumOf(
  total: JobsTotal,
  { changed, skipped, overtaken = 0, in_doubt = 0, by_state, partial_packs = [], warnings = [] }: JobsChanged,
): JobsTotal {
  const states: Record<string, number> = { ...total.by_state };
  for (const [state, jobs] of Object.entries(by_state)) states[state] = (states[state] ?? 0) + jobs;
  const packs = new Map([...total.partial_packs, ...partial_packs].map((pack) => [pack.pack_id, pack]));
  return {
    changed: total.changed + changed,
    skipped: total.skipped + skipped,
    overtaken: total.overtaken + overtaken,
    in_doubt: total.in_doubt + in_doubt,
    by_state: states,
    partial_packs: [...packs.values()],
    warnings: [...new Set([...total.warnings, ...warnings])],
  };
}
