/** The first starts with a config file that 1.x has applied. */
import t, { type Test } from 'tap';
import { fileStarts } from '../../support/file-starts.ts';
import { storedBy1x, upgradedFrom1x } from '../../support/releases/database-of-1x.ts';

/** The fields of an upstream that differ from the defaults of 1.x. */
interface Case {
  /** When 1.x last applied the entry. */
  readonly agreed: object;
  /** At the last start of 1.x. Default: `agreed`. */
  readonly wanted?: object;
  /** Default: `agreed`. */
  readonly stored?: object;
  /** The entry at the first start after the upgrade. */
  readonly file: object;
  readonly expected: object;
  /** Whether the start warns of a difference. */
  readonly differs?: true;
}

const retry = (fields: object) => ({ retry: { ...storedBy1x().retry, ...fields } });
const upgradedRetry = (fields: object) => retry({ max_attempts: null, max_throttles: null, ...fields });
const search = { reconcile: { path: '/a/{key}', applied_when: [200], absent_when: [404] } };
const token = { headers: { 'x-key': 'patched' } };
const keyed = { idempotency_header: 'Idempotency-Key' };
const faulty = { idempotency_header: 'none', gateway: true, headers: { 'x-key': '$API_KEY' } };

/** The tenant `acme` has used each upstream, so the migration lists it where `tenants` is missing. */
const cases: Record<string, Case> = {
  'new-defaults': {
    agreed: search,
    file: {},
    expected: { ...upgradedRetry({ for_s: null }), tenants: ['default', 'acme'] },
  },
  'stated-old-defaults': {
    agreed: search,
    file: { retry: { for_s: 0 }, accounts: 'optional' },
    expected: { ...upgradedRetry({ for_s: 0 }), accounts: 'optional' },
  },
  'values-of-api': {
    agreed: search,
    stored: { ...retry({ for_s: 600 }), timeout_ms: 7, key_format: 'uuid', accounts: 'required' },
    file: { timeout_ms: 15_000, key_format: null, accounts: 'optional' },
    expected: {
      ...upgradedRetry({ for_s: 600 }),
      timeout_ms: 7,
      key_format: 'uuid',
      accounts: 'required',
    },
    differs: true,
  },
  'turned-off': {
    agreed: search,
    stored: { outage: null },
    file: { outage: { probe_path: null } },
    expected: { outage: null },
    differs: true,
  },
  'unapplied-edits': {
    agreed: { tenants: ['acme', 'hr'], timeout_ms: 1, paused: true },
    wanted: { tenants: ['hr'], timeout_ms: 2, connect_timeout_ms: 2 },
    stored: { tenants: ['acme', 'hr'], timeout_ms: 3, paused: true, ...token },
    file: { tenants: ['hr'], timeout_ms: 2, connect_timeout_ms: 2 },
    expected: { tenants: ['hr'], timeout_ms: 3, connect_timeout_ms: 2, paused: false, ...token },
    differs: true,
  },
  'unapplied-new-lists': {
    agreed: {},
    wanted: { tenants: ['hr'], account_secrets: ['API_KEY'] },
    stored: token,
    file: { tenants: ['hr'], account_secrets: ['API_KEY'] },
    expected: { tenants: ['hr'], account_secrets: ['API_KEY'] },
    differs: true,
  },
  'list-of-api': {
    agreed: {},
    wanted: { tenants: ['hr', 'sales'] },
    stored: { tenants: ['hr'] },
    file: { tenants: ['hr', 'sales'] },
    expected: { tenants: ['hr'] },
    differs: true,
  },
  'unapplied-lost-lines': {
    agreed: { tenants: ['hr'], account_secrets: ['API_KEY'] },
    wanted: {},
    stored: { tenants: ['hr'], account_secrets: ['API_KEY'], ...token },
    file: {},
    expected: { tenants: [], account_secrets: [] },
    differs: true,
  },
  'new-edit': { agreed: {}, stored: { timeout_ms: 3 }, file: { timeout_ms: 2 }, expected: { timeout_ms: 2 } },
  'gained-header': { agreed: keyed, file: keyed, expected: { ...keyed, key_ttl_s: 86_400 } },
  'searched-header': {
    agreed: { ...keyed, ...search },
    file: keyed,
    expected: { on_unknown: 'hold' },
    differs: true,
  },
  'searched-resend': {
    agreed: { ...keyed, ...search, on_unknown: 'resend' },
    file: keyed,
    expected: { on_unknown: 'hold' },
    differs: true,
  },
  'stored-faults': { agreed: faulty, file: faulty, expected: faulty },
  'mended-faults': { agreed: faulty, stored: {}, file: faulty, expected: { gateway: false }, differs: true },
};

async function setup(t: Test) {
  const database = await upgradedFrom1x(t, async (client) => {
    await client.query(`insert into sluice.queues (name, definition) values ('default', '{}') on conflict do nothing`);
    for (const [name, { agreed, wanted = agreed, stored = agreed }] of Object.entries(cases)) {
      await client.query('insert into sluice.upstreams (name, definition) values ($1, $2)', [name, storedBy1x(stored)]);
      await client.query(
        `with g as (insert into sluice.lane_groups (queue, upstream) values ('default', $1) returning id)
         insert into sluice.lanes (group_id, tenant, partition_key) select id, 'acme', '' from g`,
        [name],
      );
      await client.query(
        `insert into sluice.filed_definitions (kind, name, agreed, wanted, revision) values ('upstreams', $1, $2, $3, 0)`,
        [name, storedBy1x(agreed), storedBy1x(wanted)],
      );
    }
  });
  const base = { base_url: storedBy1x().base_url, idempotency_header: null };
  const upstreams = Object.fromEntries(Object.entries(cases).map(([name, { file }]) => [name, { ...base, ...file }]));
  return { ...fileStarts(database), upstreams };
}

/** With the lists of the result in full, because a pattern also matches a longer list. */
function picked(definition: object, expected: object): object {
  return Object.fromEntries(Object.entries(definition).filter(([field]) => field in expected));
}

t.test(
  'a file without a revision brings its edits and the new defaults, and keeps the values of the API',
  async (t) => {
    const { start, stored, upstreams } = await setup(t);
    for (const time of ['first', 'second']) {
      const { warnings } = await start({ upstreams });
      for (const [name, { expected, differs = false }] of Object.entries(cases)) {
        const warns = warnings.some((line) => line.definition === `/upstreams/${name}` && line.difference);
        t.strictSame(
          [picked(await stored('upstreams', name), expected), warns],
          [expected, differs],
          `${name}, ${time}`,
        );
      }
    }
  },
);

t.test('only a higher revision brings the new defaults, and no fault of an applied entry refuses it', async (t) => {
  const { start, stored, upstreams } = await setup(t);
  await start({ upstreams, revision: 0 });
  t.hasStrict(await stored('upstreams', 'new-defaults'), { ...upgradedRetry({ for_s: 0 }) });
  await start({ upstreams, revision: 1 });
  const { expected } = cases['new-defaults']!;
  t.strictSame(picked(await stored('upstreams', 'new-defaults'), expected), expected);
  t.hasStrict(await stored('upstreams', 'values-of-api'), upgradedRetry({ for_s: null }));
  t.hasStrict(await stored('upstreams', 'mended-faults'), faulty);
});
