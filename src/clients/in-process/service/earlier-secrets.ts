/**
 * Notices that a run without a service skips rows which were sent with another secret. On Monday, a user sends
 * contacts.csv with the token of a test account. On Tuesday, the same command has the token of the live account. Every
 * row already has an answer, so the run would send nothing and report success. This file raises an objection instead,
 * and the user answers it with `--secrets same` or `--again`.
 *
 * Secrets are never stored, but a short digest of them is. When the digest changes, the old one goes into a list of
 * periods, with the time of the change. The start time of a call then shows which secrets it had.
 */
import { and, eq, gt } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { clockTime, isoTime, orm } from '../../../db/orm.ts';
import { doneJobs, jobs, runRecords } from '../../../db/schema.ts';
import { readStored } from '../../../engine/io/definitions/stored-definitions.ts';
import { type Objection, ObjectionRows } from '../../spreadsheet/objections/objection.ts';
import type { LocalPlan } from '../plan/plan.ts';

interface Period {
  /** When a run first had other secrets. A period begins where the one before it ends. */
  readonly untilMs: number;
  /** The digests of its secrets, such as "HEADER_3fa2c1 QUERY_09be77". Empty: they are unknown. */
  readonly versions: string;
}

/**
 * A script can get a new token for each run. Beyond this number, the oldest periods merge into one with unknown
 * secrets.
 */
const maxPeriods = 100;

/**
 * The key of the row of `run_records` that stores the periods of an API. That table otherwise describes the outputs of
 * runs, by tenant. With the upstream's name in place of a tenant, no list of runs shows or prunes this row. Existing
 * data directories have their periods under this key.
 */
const rowOf = ({ upstream }: LocalPlan) => ({ tenant: upstream, digest: 'secrets' });

export type EarlierSecrets = Awaited<ReturnType<typeof readEarlierSecrets>>;

/** Call this function and its `store` before `applyPlan`, which overwrites the digests of the last run. */
export async function readEarlierSecrets(database: Database, plan: LocalPlan) {
  const periods = await readPeriods(database, plan);
  const skipped = new ObjectionRows();
  /** The `versions` of the skipped rows' answers. */
  const objectedTo = new Set<string>();
  /** Whether a row has an answer for this run's secrets, so that `--again` would repeat its call in the same account. */
  let hasOwnAnswer = false;
  return {
    store: () => storePeriods(database, plan, periods),

    /** Notes that the run skips a row, because it has the answer of a call that began at this time. */
    noteAnswer(number: number, startedMs: number): void {
      const period = periods.find(({ untilMs }) => startedMs <= untilMs);
      if (period === undefined || changedSources(plan, period.versions).length === 0) hasOwnAnswer = true;
      else {
        objectedTo.add(period.versions);
        skipped.add(number);
      }
    },

    objections(): Objection[] {
      const sources = new Set([...objectedTo].flatMap((versions) => changedSources(plan, versions)));
      const again = hasOwnAnswer
        ? 'run a file with only the rows that this account lacks, and with --again. Other rows have been sent with this value'
        : 'add --again, which repeats every POST';
      return skipped.objections({
        cause: `not sent, because of an earlier answer. But the value of ${[...sources].join(' or ')} has changed since that run to ${plan.origin}, so the answer may be from another account`,
        remedy: `If the account is the same, add --secrets same. If it is another, ${again}`,
      });
    },

    /** The user has let the run go on. From now on, the secrets that raised the objection count as this run's secrets. */
    async accept(): Promise<void> {
      const versions = versionsOf(plan);
      const accepted = periods.map((each) => (objectedTo.has(each.versions) ? { ...each, versions } : each));
      if (objectedTo.size > 0) await storePeriods(database, plan, accepted);
    },
  };
}

/** The stored periods. If this run has other secrets than the last one, the period of the last one ends now, and is added. */
async function readPeriods(database: Database, plan: LocalPlan): Promise<Period[]> {
  const { tenant, digest } = rowOf(plan);
  const isRow = and(eq(runRecords.tenant, tenant), eq(runRecords.digest, digest));
  const [stored] = await orm(database).select({ record: runRecords.record }).from(runRecords).where(isRow);
  const periods = (stored?.record ?? []) as Period[];
  const versions = await versionsOfLastRun(database, plan.upstream);
  const sinceMs = periods.at(-1)?.untilMs ?? 0;
  const untilMs = versions === versionsOf(plan) ? undefined : await nowIfAnswered(database, plan.upstream, sinceMs);
  if (untilMs !== undefined) periods.push({ untilMs, versions });
  if (periods.length > maxPeriods) periods.splice(0, 2, { ...periods[1]!, versions: '' });
  return periods;
}

/**
 * The stored upstream is the only place where every release has left the digests of its last run. They are parts of the names
 * of its secrets, as in the header "Bearer ${HEADER_3fa2c1_0}" (secret-headers.ts), or are listed in `account_secrets` (plan.ts).
 */
async function versionsOfLastRun(database: Database, upstream: string): Promise<string> {
  const last = (await readStored(database, 'upstreams', upstream))?.definition;
  const names = JSON.stringify([last?.headers, last?.account_secrets]).match(/(?:HEADER|QUERY)_[\da-f]{6}/g);
  return [...new Set(names)].join(' ');
}

async function storePeriods(database: Database, plan: LocalPlan, record: readonly Period[]): Promise<void> {
  if (record.length === 0) return;
  await orm(database)
    .insert(runRecords)
    .values({ ...rowOf(plan), record })
    .onConflictDoUpdate({ target: [runRecords.tenant, runRecords.digest], set: { record } });
}

function versionsOf({ secretVersions }: LocalPlan): string {
  return secretVersions.flatMap(({ name, sources }) => (sources.length > 0 ? name : [])).join(' ');
}

/** The variables and headers whose values in this run differ from the ones that `versions` stands for. */
function changedSources({ secretVersions }: LocalPlan, versions: string): string[] {
  return secretVersions.flatMap(({ name, formerName, sources }) =>
    versions.includes(name) || versions.includes(formerName) ? [] : sources,
  );
}

/**
 * The current time of the database, if a job has succeeded since `sinceMs`. Otherwise undefined: secrets without any
 * success, such as a mistyped token, need no period.
 */
async function nowIfAnswered(database: Database, upstream: string, sinceMs: number): Promise<number | undefined> {
  const [found] = await orm(database)
    .select({ now: isoTime(clockTime) })
    .from(jobs)
    .innerJoin(doneJobs, eq(doneJobs.jobId, jobs.id))
    .where(and(eq(jobs.upstream, upstream), eq(doneJobs.state, 'succeeded'), gt(doneJobs.endedAt, new Date(sinceMs))))
    .limit(1);
  return found && Date.parse(found.now);
}
