/** The names of job limits, which keep the `live_reserve` of their parent free (sql/definitions/job-limits.sql). */

const suffix = '~jobs';

export function jobLimitName(parent: string): string {
  return parent + suffix;
}

export function isJobLimit(name: string): boolean {
  return name.endsWith(suffix);
}

/** Any other limit is its own parent. */
export function parentLimit(name: string): string {
  return isJobLimit(name) ? name.slice(0, -suffix.length) : name;
}
