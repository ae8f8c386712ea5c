/**
 * Warns of items whose own header is not sent. Suppose that each item has its user's `authorization`, and an operator
 * gives the upstream a bearer token. That token wins (declare-headers.ts), so all calls run as one user.
 *
 * The names of the headers of credentials are encrypted with them, so the checks of the intake cannot know them.
 */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { headerNamesOf } from '../../engine/decisions/credentials/schema.ts';
import type { Vault } from '../../engine/decisions/credentials/vault.ts';
import type { ItemVerdict, RequestedJob, SubmittedItem } from '../../engine/decisions/items/submission.ts';
import { openCredentials } from '../../engine/io/credentials/store-credentials.ts';
import { definitionNamePattern } from '../../engine/model/definitions/field-forms.ts';

/** Takes the verdicts of the items in their order. A rejected item must reveal nothing of another tenant's account. */
export type Warn = (verdicts: readonly ItemVerdict[]) => string[];

interface Row {
  readonly upstream: string;
  readonly key: string;
  readonly declared: readonly string[];
  /** The row of `accounts` whose credentials the calls use. */
  readonly holder: string;
  readonly sealed: Buffer | null;
}

/** An account that an application has written inherits nothing. */
const text = `
  select k.upstream, k.key, coalesce(own.credentials, shared.credentials) as sealed,
         case when own.credentials is null then '' else k.key end as holder,
         array(select lower(n) from jsonb_object_keys(own.headers) n
               union
               select lower(n) from jsonb_object_keys(u.definition -> 'headers') n
                where own.written_by is null) as declared
    from unnest($1::text[], $2::text[]) k (upstream, key)
    join sluice.upstreams u on u.name = k.upstream collate "C"
    left join lateral ${fn}.account(k.upstream, nullif(k.key, '')) own on true
    left join lateral ${fn}.account(k.upstream, '') shared on own.written_by is null`;

/** Call it before the items are stored, so that its failure cannot hide a stored batch. Most batches need no query. */
export async function checkHeaders(
  { database, vault }: { readonly database: Database; readonly vault: Vault },
  items: readonly SubmittedItem[],
): Promise<Warn> {
  const jobs = items.map(({ job }) => job).filter((job): job is RequestedJob => namesOf(job).length > 0);
  const places = [...new Map(jobs.map((job) => [placeOf(job), job])).values()].filter(({ upstream }) =>
    definitionNamePattern.test(upstream),
  );
  if (places.length === 0) return () => [];
  const values = [places.map(({ upstream }) => upstream), places.map(({ partitionKey }) => partitionKey ?? '')];
  const rows = await database.query<Row>(text, values, 'find-declared-headers');
  const taken = new Map(rows.map((row) => [`${row.upstream}/${row.key}`, takenNames(row, vault)]));
  return (verdicts) => {
    const warnings = new Set<string>();
    for (const [at, { job }] of items.entries()) {
      if (job === null || verdicts[at]?.verdict !== 'accepted') continue;
      const name = namesOf(job).find((each) => taken.get(placeOf(job))?.includes(each));
      if (name !== undefined) warnings.add(describe(name, job.upstream));
    }
    return [...warnings];
  };
}

/** An item with `body_text` must state its content type, even if its upstream has one. */
function namesOf(job: RequestedJob | null): string[] {
  return job?.headers == null ? [] : Object.keys(job.headers).filter((name) => name !== 'content-type');
}

function placeOf({ upstream, partitionKey }: RequestedJob): string {
  return `${upstream}/${partitionKey ?? ''}`;
}

function takenNames({ upstream, declared, holder, sealed }: Row, vault: Vault): string[] {
  const credentials = sealed && openCredentials(vault, sealed, { upstream, partitionKey: holder });
  return [...declared, ...(credentials ? headerNamesOf(credentials) : [])];
}

function describe(name: string, upstream: string): string {
  return (
    `Some items have their own ${name} header, but their calls carry the value of the upstream ${upstream} or its account instead. ` +
    "If you need the items' values, cancel the batch, and have that header or those credentials removed."
  );
}
