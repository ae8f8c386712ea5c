/** A nightly `sync --list` that an earlier release has run to exit code 0 goes on after an upgrade, on the same state and the same database. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { createEmptyDatabase } from '../../support/database.ts';
import { startNode } from '../../support/program.ts';
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { adminKey } from '../../support/releases/recordings.ts';
import { Stage } from '../../support/stage.ts';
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
  /** Only 1.11.0 can begin it, because later releases object to its first night. */
  readonly isOld?: true;
}

/** 1.11.0 is the first release with `--list`. */
const releases = { '1.11.0': '29939b20', '3.0.0': 'b18150e4', '4.0.0': '5baac38b2' };
const login = 'robot@example.org';
const pageSize = 2;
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

async function setup(
  t: Test,
  { stage, key, folder }: { stage: Stage; key: string; folder: string },
  name: string,
  nightly: Nightly,
) {
  const { keyColumn, flags = [] } = nightly;
  const directory = await startDirectory(t, nightly);
  const upstream = `directory-${++upstreams}`;
  await stage.client.putUpstream(upstream, directory.url, {
    idempotency_header: null,
    headers: { 'x-login': `\${LOGIN}` },
  });
  const [file, state] = [join(folder, `${upstream}.csv`), join(folder, `${upstream}.sync`)];
  const command = [file, '--upstream', upstream, '--path', '/people', '--key-column', keyColumn, '--state', state];
  command.push('--delete', '--list', '/people?skip={offset}', ...flags);

  /** Runs the command of this version, or the one in `main`, at the newest replica. */
  async function synced(names: Names, expected: string[], main?: string) {
    writeFileSync(file, [`${keyColumn},name`, ...Object.entries(names), ''].join('\n'));
    const { baseUrl } = stage.client;
    const { code, stdout, stderr } =
      main === undefined
        ? await syncHere(command, { baseUrl, apiKey: key })
        : await startNode(t, [main, 'sync', ...command, '--new'], { env: { SLUICE_URL: baseUrl, SLUICE_API_KEY: key } })
            .ended;
    const writes = directory.writes.splice(0).sort();
    const title = `${name}: ${main === undefined ? 'this version' : 'the release'} exits with 0 after ${expected.join(', ') || 'no write'}`;
    t.strictSame({ code, writes }, { code: 0, writes: expected }, title, { output: stderr + stdout });
  }

  return { people: directory.people, synced };
}

const exported = [
  { id: '1', name: 'one' },
  { id: '2', name: 'two' },
];

const nightlies: Record<string, Nightly> = {
  'the key column id, whose values the API takes as its ids': { keyColumn: 'id', isOld: true },
  'the key column id, with ids that were exported from the API': { keyColumn: 'id', existing: exported, isOld: true },
  'the key column id in the path of a record': { keyColumn: 'id', flags: ['--record-path', '/people/{id}'] },
  'the key column id, which the API stores under another name': {
    keyColumn: 'id',
    keyMember: 'external_id',
    flags: ['--body', '{"external_id":"{id}","name":"{name}"}', '--list-key', '/external_id'],
  },
  'a total that is a sum of money': { keyColumn: 'number', beside: { total: 125_000 }, isOld: true },
  '"truncated": false on each page': { keyColumn: 'number', beside: { truncated: false } },
  'the login of the upstream among the listed keys': {
    keyColumn: 'number',
    existing: [{ id: '9', number: login, name: 'robot' }],
  },
};

async function goOn(t: Test, release: string) {
  const dist = releaseFile(release, 'dist');
  const env = { SLUICE_ADMIN_KEY: adminKey, SLUICE_SECRETS: 'LOGIN', LOGIN: login };
  const stage = new Stage(t, await createEmptyDatabase(t), env);
  const old = await stage.add({ dist });
  const { key } = await old.client.admin.apiKeys.create({ name: 'sync', scopes: ['submit', 'read'] });
  const folder = t.testdir();
  const first = { 1: 'one', 2: 'two', 3: 'three' };
  const begun = [];
  for (const [name, nightly] of Object.entries(nightlies)) {
    if (nightly.isOld && release !== releases['1.11.0']) continue;
    const { people, synced } = await setup(t, { stage, key, folder }, name, nightly);
    const { keyColumn, keyMember = keyColumn, existing = [] } = nightly;
    const creates = Object.keys(first).filter((key) => !existing.some((person) => person[keyMember] === key));
    await synced(first, Array(creates.length).fill('POST'), join(dist, 'main.js'));
    begun.push({ people, synced, keyMember });
  }

  await stage.stop(old);
  await stage.add();
  for (const { people, synced, keyMember } of begun) {
    await synced(first, []);
    // One new key is as long as the login, which only a first night objects to.
    const second = { 1: 'one', 2: 'second', 4: 'four', ['5'.repeat(login.length)]: 'five' };
    await synced(second, ['DELETE', 'POST', 'POST', 'PUT']);
    const records = [...people.values()].filter((person) => person[keyMember] !== login);
    t.strictSame(records.map((person) => [person[keyMember], person.name]).sort(), Object.entries(second).sort());
  }
}

for (const [name, release] of Object.entries(releases)) {
  t.test(`the nights of ${name} go on`, needsCommit(release), (t) => goOn(t, release));
}
