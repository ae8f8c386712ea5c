/**
 * A nightly `sync --list` that 1.11.0 has run to exit code 0 goes on with this version, on the same state. After a return,
 * 1.11.0 goes on with a state of this version, or says in one line that it cannot.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { useComposedService } from '../../support/composed-service.ts';
import { startNode } from '../../support/program.ts';
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { syncHere } from '../../support/sync.ts';

type Person = Record<string, unknown>;
/** Names by key. */
type Names = Record<string, string>;

interface Nightly {
  readonly keyColumn: string;
  /** The member in which the API stores the key, if that is not the key column's name. */
  readonly keyMember?: string;
  readonly flags?: readonly string[];
  /** The records before the first night. */
  readonly existing?: readonly Person[];
  /** The members of each page, beside its records. */
  readonly beside?: object;
}

/** 1.11.0, the first release with `--list`. */
const release = '29939b20';
const login = 'robot@example.org';
const pageSize = 2;

const needs = needsCommit(release);
// A build blocks this process, so it comes before the service starts.
const main = needs.skip ? '' : releaseFile(release, 'dist/main.js');
const { url, client } = await useComposedService(t, { LOGIN: login });
const { key } = await client.admin.apiKeys.create({ name: 'sync', scopes: ['submit', 'read'] });
let upstreams = 0;

/** A mock API that takes a new record's id from its body, if that has one. It refuses an empty name. */
async function startDirectory(t: Test, { existing = [], beside }: Nightly) {
  const people = new Map(existing.map((person) => [String(person.id), person]));
  const writes: string[] = [];
  let lastId = 100;
  const { url } = await startRecordingApi(t, (response, { method, url, body }) => {
    const { pathname, searchParams } = new URL(url, 'http://127.0.0.1');
    const inPath: string | undefined = pathname.split('/')[2];
    if (method === 'GET' && inPath === undefined) {
      const start = Number(searchParams.get('skip'));
      return sendJson(response, 200, { ...beside, data: [...people.values()].slice(start, start + pageSize) });
    }
    if (method !== 'GET') writes.push(method);
    if (inPath !== undefined && !people.has(inPath)) return sendJson(response, 404, { message: 'no such person' });
    const sent = body === '' ? {} : JSON.parse(body);
    if (sent.name === '') return sendJson(response, 422, { message: 'the name is empty' });
    const id = inPath ?? sent.id ?? String(++lastId);
    const person = { ...people.get(id), ...sent, id };
    if (method === 'DELETE') people.delete(id);
    else people.set(id, person);
    sendJson(response, 200, person);
  });
  return { url, people, writes };
}

async function setup(t: Test, nightly: Nightly) {
  const { keyColumn, flags = [] } = nightly;
  const directory = await startDirectory(t, nightly);
  const upstream = `directory-${++upstreams}`;
  await client.putUpstream(upstream, directory.url, { idempotency_header: null, headers: { 'x-login': `\${LOGIN}` } });
  const folder = t.testdir();
  const [file, state] = [join(folder, 'people.csv'), join(folder, 'people.sync')];
  const command = [file, '--upstream', upstream, '--path', '/people', '--key-column', keyColumn, '--state', state];
  command.push('--delete', '--list', '/people?skip={offset}', ...flags);

  async function night(version: 'old' | 'new', names: Names, ...more: string[]) {
    writeFileSync(file, [`${keyColumn},name`, ...Object.entries(names), ''].join('\n'));
    const args = [...command, ...more];
    const { code, stdout, stderr } =
      version === 'old'
        ? await startNode(t, [main, 'sync', ...args], { env: { SLUICE_URL: url, SLUICE_API_KEY: key } }).ended
        : await syncHere(args, { baseUrl: url, apiKey: key });
    return { code, writes: directory.writes.splice(0).sort(), output: stderr + stdout };
  }

  async function synced(version: 'old' | 'new', names: Names, expected: string[], ...more: string[]) {
    const { code, writes, output } = await night(version, names, ...more);
    const name = `the ${version} version exits with 0 after ${expected.join(', ') || 'no write'}`;
    t.strictSame({ code, writes }, { code: 0, writes: expected }, name, { output });
  }

  return { people: directory.people, night, synced, stored: () => readFileSync(state, 'utf8') };
}

const exported = [
  { id: '1', name: 'one' },
  { id: '2', name: 'two' },
];

const nightlies: Record<string, Nightly> = {
  'the key column id, whose values the API takes as its ids': { keyColumn: 'id' },
  'the key column id, with ids that were exported from the API': { keyColumn: 'id', existing: exported },
  'the key column id in the path of a record': { keyColumn: 'id', flags: ['--record-path', '/people/{id}'] },
  'the key column id, which the API stores under another name': {
    keyColumn: 'id',
    keyMember: 'external_id',
    flags: ['--body', '{"external_id":"{id}","name":"{name}"}', '--list-key', '/external_id'],
  },
  'a total that is a sum of money': { keyColumn: 'number', beside: { total: 125_000 } },
  '"truncated": false on each page': { keyColumn: 'number', beside: { truncated: false } },
  'the login of the upstream among the listed keys': {
    keyColumn: 'number',
    existing: [{ id: '9', number: login, name: 'robot' }],
  },
};

for (const [name, nightly] of Object.entries(nightlies)) {
  t.test(`the nights of 1.11.0 go on, with ${name}`, needs, async (t) => {
    const { people, synced } = await setup(t, nightly);
    const { keyColumn, keyMember = keyColumn, existing = [] } = nightly;
    const first = { 1: 'one', 2: 'two', 3: 'three' };
    const creates = Object.keys(first).filter((key) => !existing.some((person) => person[keyMember] === key));
    const posts = creates.map(() => 'POST');
    await synced('old', first, posts, '--new');
    await synced('new', first, []);

    // One new key is as long as the login, which only a first night doubts.
    const second = { 1: 'one', 2: 'second', 4: 'four', ['5'.repeat(login.length)]: 'five' };
    await synced('new', second, ['DELETE', 'POST', 'POST', 'PUT']);
    const records = [...people.values()].filter((person) => person[keyMember] !== login);
    t.strictSame(records.map((person) => [person[keyMember], person.name]).sort(), Object.entries(second).sort());
  });
}

t.test('1.11.0 refuses a state with an open trial in one line, and opens it after the trial', needs, async (t) => {
  const { night, synced, stored } = await setup(t, { keyColumn: 'number' });
  const refused = await night('new', { 1: '', 2: '' }, '--new', '--yes');
  t.equal(refused.code, 1, 'the API refuses each create', { output: refused.output });

  const names = { 1: 'one', 2: 'two' };
  const before = stored();
  const { code, writes, output } = await night('old', names);
  t.strictSame({ code, writes, state: stored() }, { code: 2, writes: [], state: before }, 'nothing is sent or stored');
  t.match(output, /^.*people\.sync was written by a later version of Sluice\. Use that version\.\n$/);

  await synced('new', names, ['POST', 'POST']);
  await synced('old', { ...names, 2: 'second' }, ['PUT']);
});
