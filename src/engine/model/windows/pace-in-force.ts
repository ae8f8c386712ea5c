/**
 * Describes a pace for people. A pace begins when the API refuses faster calls, or when the upstream has
 * `"pace": "even"`.
 *
 * Jobs then wait although their rate limit has room. So `explain`, the log, the overview and the dashboard say why, as
 * in "slowed to 18 per second, because the API refused faster calls".
 */

/** Field names match the API response. */
export interface PaceRate {
  readonly per_second: number;
  /** The HTTP status of the refusal that last lowered the pace. null: `"pace": "even"` has set the pace. */
  readonly status: number | null;
  /** If set, Sluice limits concurrent calls instead of spacing them, and `per_second` is their measured rate. */
  readonly max_in_flight?: number | null | undefined;
}

export interface PaceInForce extends PaceRate {
  readonly upstream: string;
  /** The account that the pace applies to. `''`: the whole upstream. `' '`: only the jobs without a partition key. */
  readonly partition_key: string;
  /** The earliest start of the next call, in microseconds since 1970. null: no call has started yet. */
  readonly next_us: number | null;
}

/** A pace that a refusal has begun or lowered. */
export type LoweredPace = Omit<PaceInForce, 'next_us'>;

/** For example `slowed to 18 per second, because the API refused faster calls`. */
export function describePace({ per_second, status, max_in_flight }: PaceRate): string {
  if (max_in_flight) return `limited to ${max_in_flight} at a time, because the API refused more`;
  return status === null
    ? `spread evenly at ${describeRate(per_second)}`
    : `slowed to ${describeRate(per_second)}, because the API refused faster calls`;
}

/** Uses the shortest period that has at least one call. */
function describeRate(perSecond: number): string {
  const [calls, period] =
    perSecond >= 1
      ? [perSecond, 'second']
      : perSecond * 60 >= 1
        ? [perSecond * 60, 'minute']
        : [perSecond * 3600, 'hour'];
  const digits = calls < 10 ? { maximumSignificantDigits: 2 } : { maximumFractionDigits: 0 };
  return `${calls.toLocaleString('en-US', digits)} per ${period}`;
}

/** When the last of these calls starts, if the first one is ready at `fromUs`. */
export function lastStartUs(
  { per_second, next_us }: Pick<PaceInForce, 'per_second' | 'next_us'>,
  fromUs: number,
  calls: number,
): number {
  return calls === 0 ? fromUs : Math.ceil(Math.max(fromUs, next_us ?? 0) + (Math.max(0, calls - 1) * 1e6) / per_second);
}
