/**
 * What an erasure does with each column that can hold text. If a new column can hold a part of a request or of a response, erase it
 * in sql/erasure, set its statistics to 0 in its migration, and let test/system/real/erasure.test.ts fill it. Otherwise, add it under
 * the reason why it stays.
 */
import { getTableConfig, PgTable } from 'drizzle-orm/pg-core';
import t from 'tap';
import * as schema from '../../../../src/db/schema.ts';
import { erasedColumns } from '../../../support/erased-columns.ts';

const kept = {
  'keys, ids, and what a caller says about a whole batch': {
    action_callbacks: 'path',
    batch_ends: 'path',
    batches: 'correlation_id request_key traceparent name',
    former_keys: 'key',
    idempotency_keys: 'key',
    jobs: 'idempotency_key ordering_key correlation_id payload_version',
    receipts: 'idempotency_key',
    stored_items: 'idempotency_key',
  },
  digests: {
    action_callbacks: 'reported',
    batches: 'request_fingerprint',
    idempotency_keys: 'fingerprint',
    run_records: 'digest record',
    stored_items: 'line',
  },
  'the errors of rejected items, which have no job': {
    stored_items: 'errors',
  },
  'definitions and credentials, which have their own DELETE': {
    accounts: 'base_url headers limits credentials_type credentials written_by former_addresses',
    api_keys: 'name scopes hash',
    cursor_keys: 'key',
    filed_definitions: 'kind name applied agreed wanted difference',
    pauses: 'kind name by reason',
    queues: 'name definition',
    rate_limits: 'name algorithm calendar timezone scope cost_from settle_from upstreams queues',
    revoked_keys: 'hash',
    tokens: 'access_token refresh_token error error_code host',
    upstreams: 'name definition former_addresses retried_errors',
  },
  "numbers, names of definitions, and Sluice's own words": {
    action_callbacks: 'last_key',
    attempts: 'outcome charged costs late_outcome code pack_list',
    batch_changes: 'kind',
    batch_ends: 'events state last_end',
    batches: 'upstreams api_key_id',
    done_jobs: 'state reason evidence answer_missing',
    function_schemas: 'name',
    history: 'durations live',
    history_writers: 'writer',
    jobs: 'key_source method costs',
    lane_groups: 'shared_limits partition_limits process_limits last_tenant closed_by closed_name',
    lanes: 'closed_by closed_name mark',
    ordered_jobs: 'refusals',
    packs: 'costs body_hash',
    parked_jobs: 'state reason',
    rate_windows: 'limit_name algorithm turns',
    receipts: 'state reason evidence',
    reconciliations: 'verdict',
    running_jobs: 'charged step run_stamp',
    snapshots: 'version',
    stops: 'state',
    stored_items: 'key_source verdict job_state ignored',
    targets: 'kind name reason quota_tokens overload_memory',
    workers: 'host buckets release',
  },
};
const keptInEveryTable = ['tenant', 'upstream', 'queue', 'partition_key'];

/** A type that is not listed here counts as text. */
const withoutText =
  /^(boolean|smallint|integer|bigint|double precision|uuid|xid8?|oid|timestamp with time zone)(\[\])?$/;

t.test('each column that can hold text is either erased or kept', async (t) => {
  const tables = Object.values(schema).filter((each) => each instanceof PgTable);
  const present = tables
    .map(getTableConfig)
    .flatMap(({ name: table, columns }) =>
      columns
        .filter((column) => !withoutText.test(column.getSQLType()) && !keptInEveryTable.includes(column.name))
        .map(({ name }) => `${table}.${name}`),
    );
  const listed = [erasedColumns, ...Object.values(kept)]
    .flatMap(Object.entries)
    .flatMap(([table, names]) => names.split(' ').map((name) => `${table}.${name}`));
  t.strictSame(
    present.filter((name) => !listed.includes(name)),
    [],
    'on neither side',
  );
  t.strictSame(listed.sort(), present.sort(), 'each is listed once, and exists');
});
