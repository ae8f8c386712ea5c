/**
 * Draws edits of the config file, PATCHes and restarts, and compares each field with a model of the rules in the manual. The address
 * stays; `drawn-histories.test.ts` moves it.
 */
import assert from 'node:assert/strict';
import { isDeepStrictEqual as equal } from 'node:util';
import * as fc from 'fast-check';
import t from 'tap';
import { createTestDatabase } from '../../../support/database.ts';
import { fileStarts } from '../../../support/file-starts.ts';

/** By path, as in `retry.max_attempts`. A missing path is a line that the entry omits. */
type Fields = Record<string, unknown>;
type Kind = 'upstreams' | 'rate_limits';

/** The values to draw. The first is the default. undefined: the field has none. */
const choices: Record<Kind, Record<string, unknown[]>> = {
  upstreams: {
    base_url: ['https://a.example.test'],
    'headers.x-a': [undefined, '1', '2'],
    'headers.x-b': [undefined, '1'],
    timeout_ms: [15_000, 1, 2],
    'retry.max_attempts': [null, 5, 3],
    'retry.base_ms': [500, 9],
    retry_statuses: [null, [408], [408, 425]],
    key_ttl_s: [86_400, 300],
    tenants: [['default'], [], ['a'], ['a', 'b'], ['default', 'b'], ['*']],
    account_secrets: [[], ['API_KEY']],
    paused: [false, true],
    credentials: [null, 'file-1', 'file-2'],
  },
  rate_limits: { limit: [2, 120, 7], per: [1, 60, 3600], max_in_flight: [null, 3, 4] },
};
const required = ['base_url', 'limit', 'per'];
const keptIfOmitted = ['key_ttl_s', 'tenants', 'account_secrets', 'paused', 'credentials'];
const kinds = ['upstreams', 'rate_limits'] as const;

const drawnLine = fc.constantFrom(
  ...kinds.flatMap((kind) =>
    Object.entries(choices[kind]).flatMap(([path, values]) =>
      [...new Set(required.includes(path) ? values : [...values, undefined])].map((value) => ({ kind, path, value })),
    ),
  ),
);
const drawnStep = fc.record({
  edits: fc.array(drawnLine, { maxLength: 8 }),
  patches: fc.array(drawnLine, { maxLength: 4 }),
  revision: fc.constantFrom('none', 'none', 'none', 'none', 'higher', 'lower'),
});

/** One definition, as the manual describes it. */
class Model {
  readonly defaults: Fields;
  file: Fields;
  applied: Fields;
  stored: Fields;
  hasCredentialsOfApi = false;

  constructor(kind: Kind) {
    this.defaults = Object.fromEntries(Object.entries(choices[kind]).map(([path, [first]]) => [path, first]));
    this.file = Object.fromEntries(Object.entries(this.defaults).filter(([path]) => required.includes(path)));
    this.applied = { ...this.file };
    this.stored = { ...this.defaults };
  }

  start(revision: string): void {
    const after = (value: (path: string) => unknown) =>
      Object.fromEntries(Object.keys(this.defaults).map((path) => [path, value(path)]));
    const overwritten = after((path) => this.overwritten(path));
    if (revision === 'lower' && !equal(overwritten, this.stored)) return;
    this.stored = revision === 'none' ? after((path) => this.merged(path)) : overwritten;
    if (this.stored.credentials === this.file.credentials) this.hasCredentialsOfApi = false;
    this.applied = { ...this.file };
  }

  overwritten(path: string): unknown {
    const { file, applied, stored } = this;
    if (file[path] !== undefined) return file[path];
    if (path === 'tenants' && applied.tenants) return admits(stored.tenants, 'default') ? ['default'] : [];
    if (path === 'account_secrets' && applied.account_secrets) return [];
    if (path === 'paused' && applied.paused) return false;
    return keptIfOmitted.includes(path) ? stored[path] : this.defaults[path];
  }

  merged(path: string): unknown {
    const { file, applied, stored, defaults } = this;
    const isEdited = (each: string) => !equal(file[each], applied[each]);
    if (file[path] === undefined && keptIfOmitted.includes(path)) return this.overwritten(path);
    if (path === 'credentials') return this.hasCredentialsOfApi ? stored[path] : file[path];
    if (path === 'limit' || path === 'per') return isEdited('limit') || isEdited('per') ? file[path] : stored[path];
    if (!isEdited(path)) return stored[path];
    if (path === 'tenants') return this.mergedTenants();
    if (file[path] !== undefined) return file[path];
    return equal(stored[path], applied[path]) ? defaults[path] : stored[path];
  }

  mergedTenants(): string[] {
    const [file, last, stored] = [this.file, this.applied, this.stored].map(({ tenants }) => tenants) as [
      string[],
      string[] | undefined,
      string[],
    ];
    if (last === undefined || file.length === 0 || [...file, ...last, ...stored].includes('*')) return file;
    const removed = [...last.filter((name) => !file.includes(name)), ...last.filter((name) => !stored.includes(name))];
    return [...new Set([...file, ...stored])].filter((name) => !removed.includes(name));
  }
}

const admits = (tenants: unknown, name: string) => (tenants as string[]).some((each) => each === name || each === '*');

function nested(fields: Fields): Fields {
  const body: Fields = {};
  for (const [path, value] of Object.entries(fields).filter(([, each]) => each !== undefined)) {
    const [field, member] = path.split('.') as [string, string?];
    if (member !== undefined) body[field] = { ...(body[field] as object), [member]: value };
    else body[field] = field === 'credentials' && value !== null ? { type: 'bearer', token: value } : value;
  }
  return body;
}

function flat(definition: Fields, paths: string[]): Fields {
  const valueAt = (path: string) => path.split('.').reduce<unknown>((at, name) => (at as Fields)[name], definition);
  return Object.fromEntries(paths.map((path) => [path, valueAt(path)]));
}

t.test('each field has the value of the model after each start, and tenants never widens unasked', async (t) => {
  const { start, patch, stored, credentials } = fileStarts((await createTestDatabase(t)).database);
  let counter = 0;
  const property = fc.property(fc.array(drawnStep, { minLength: 4, maxLength: 10 }), async (steps) => {
    const name = `api-${++counter}`;
    const models = { upstreams: new Model('upstreams'), rate_limits: new Model('rate_limits') };
    const startWith = (revision: string) =>
      start({
        ...(revision !== 'none' && { revision: revision === 'higher' ? ++counter : 0 }),
        upstreams: { [name]: { idempotency_header: null, ...nested(models.upstreams.file) } },
        rate_limits: { [name]: { upstreams: [name], ...nested(models.rate_limits.file) } },
      });
    await startWith('none');
    for (const { edits, patches, revision } of steps) {
      for (const { kind, path, value } of patches) {
        const given = path === 'credentials' ? `api-${++counter}` : (value ?? models[kind].defaults[path]);
        await patch(kind, nested({ [path]: given ?? null }), name);
        models[kind].stored[path] = given;
        if (path === 'credentials') models[kind].hasCredentialsOfApi = true;
      }
      for (const { kind, path, value } of edits) models[kind].file[path] = value;
      const { file, applied } = models.upstreams;
      const asked = revision === 'higher' || !equal(file.tenants, applied.tenants) ? (file.tenants ?? []) : [];
      const before = (await stored('upstreams', name)).tenants;
      await startWith(revision);
      for (const tenant of (await stored('upstreams', name)).tenants) {
        assert.ok(admits(before, tenant) || admits(asked, tenant), `${tenant} was admitted unasked`);
      }
      const token = ((await credentials(name)) as { token: string } | null)?.token ?? null;
      for (const kind of kinds) {
        models[kind].start(revision);
        const found = flat({ ...(await stored(kind, name)), credentials: token }, Object.keys(choices[kind]));
        assert.deepEqual(found, models[kind].stored);
      }
    }
  });
  await t.resolves(fc.assert(property, { numRuns: 25, endOnFailure: true }));
});
