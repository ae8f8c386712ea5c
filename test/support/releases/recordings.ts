/** The files in `recorded/`, which `record.ts` writes: the API of each release, and a database that it has filled. */
import { readFileSync, writeFileSync } from 'node:fs';

/** Commits. After a release, add it here and run `record.ts` for it. */
export const releases = [
  '0b6f7a3',
  '95eb092',
  'b83cc72',
  'ac26aa64',
  'eb8b65f',
  'b7740265',
  'b2e80467',
  '5c4f19cf',
  'ca756324',
  '4a771e5e',
  '71c7e469',
  'd3f6f944',
  '0a3d8e64',
  'f31a1f56',
  '1395e1a5',
  '29939b20',
  'd862c587',
  '42f90fb0',
  'b18150e4',
  '5baac38b2',
] as const;

/** Whether the release has accounts, paces, and names and files of batches. */
export const hasFormat3 = (release: string) => !['0b6f7a3', '95eb092'].includes(release);

/** Whether the release has ordering keys, metadata, the feed and reserves for live calls. */
export const hasFormat5 = (release: string) => hasFormat3(release) && !['b83cc72', 'ac26aa64'].includes(release);

/** Whether the release has lookups, and follows operations. */
export const hasQuestions = (release: string) => hasFormat5(release) && !['eb8b65f', 'b7740265'].includes(release);

/** Whether an upstream of the release can have `tenants`. A commit that is not listed yet is the newest release. */
export const hasTenants = (release: string) =>
  !releases.slice(0, releases.indexOf('d862c587')).some((earlier) => earlier === release);

/** These fields of an upstream from 2.0.0 on, which closes them by default. Earlier releases need none of them. */
export const openedFields = (release: string, fields: object) =>
  releases.slice(0, releases.indexOf('d862c587') + 1).some((earlier) => earlier === release) ? {} : fields;

/** Stands for the address of the upstream. */
export const recordedUpstream = 'http://upstream.invalid';
export const adminKey = 'admin-key-of-the-recordings';

export interface Submission {
  /** The exact JSON text. */
  readonly body: string;
  readonly requestKey: string;
  readonly apiKey: string;
  readonly batchId: string;
  readonly items: ReadonlyArray<{ readonly verdict: string; readonly job_id?: string | null }>;
}

export interface Recording {
  /** The time of the recording. */
  readonly at: readonly string[];
  readonly surface: ReadonlyArray<readonly [place: string, names: readonly string[]]>;
  readonly submissions: readonly Submission[];
  /** What the release responded to these GET requests. */
  readonly reads: ReadonlyArray<{ readonly path: string; readonly apiKey: string; readonly body: unknown }>;
  /** The hashes of the migrations that had run. */
  readonly migrations: readonly string[];
  /** Rows in PostgreSQL's text form. */
  readonly tables: ReadonlyArray<{ readonly name: string; readonly rows: readonly string[] }>;
  readonly sequences: ReadonlyArray<{ readonly name: string; readonly value: string }>;
}

const fileOf = (release: string) => new URL(`recorded/${release}.ndjson`, import.meta.url);

/** One entry per line. @param change is applied to the text */
export function writeRecording(release: string, recording: Recording, change: (text: string) => string): void {
  const lines = Object.entries(recording).flatMap(([part, entries]) =>
    (entries as unknown[]).map((entry) => `${JSON.stringify([part, entry])}\n`),
  );
  writeFileSync(fileOf(release), change(lines.join('')));
}

/** @param change is applied to the text */
export function readRecording(release: string, change = (text: string) => text): Recording {
  const recording: Record<string, unknown[]> = {};
  for (const line of change(readFileSync(fileOf(release), 'utf8'))
    .trimEnd()
    .split('\n')) {
    const [part, entry] = JSON.parse(line) as [string, unknown];
    recording[part] = [...(recording[part] ?? []), entry];
  }
  return recording as unknown as Recording;
}
