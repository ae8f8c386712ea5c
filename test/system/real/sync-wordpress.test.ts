/**
 * Three nights of `sluice sync` at the users of WordPress, which needs a password in a create, and would also take one from an
 * update. Some users exist beforehand, and an administrator deletes one by hand. The tables of WordPress are the judge.
 */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { createTestDatabase } from '../../support/database.ts';
import { hangMs } from '../../support/eventually.ts';
import { strictly } from '../../support/patterns.ts';
import { startProgram } from '../../support/program.ts';
import { bySize } from '../../support/size.ts';
import { Stage } from '../../support/stage.ts';
import { startWordPress } from '../../support/wordpress.ts';

const rows = bySize({ small: 60, full: 600 });
const adminKey = 'admin-key-of-the-site';
const profile = { email: '{email}', name: '{name}', roles: ['{role}'] };
const command = [
  ...'sync users.csv --upstream site --path /users --key-column login --state users.sync --delete'.split(' '),
  ...['--body', JSON.stringify({ username: '{login}', password: '{password}', ...profile })],
  ...['--update-body', JSON.stringify(profile)],
  ...['--delete-path', '/users/{api_id}?force=true&reassign=false'],
];

const user = (number) => ({
  login: `member${String(number).padStart(4, '0')}`,
  email: `member${number}@example.com`,
  name: `Café member, no. ${number}`,
  role: number % 2 === 0 ? 'subscriber' : 'author',
  password: `first password ${number}`,
});
const users = (from, count) => Array.from({ length: count }, (_, nth) => user(from + nth));
const loginsOf = (list) => list.map(({ login }) => login);
const profilesOf = (list) =>
  list
    .map(({ login, email, name, role }) => ({ login, email, name, role }))
    .sort((one, other) => one.login.localeCompare(other.login));
const noCounts = { created: 0, updated: 0, deleted: 0, unchanged: 0, absent: 0, unconfirmed: 0 };

function toCsv(list) {
  const lines = [Object.keys(list[0]), ...list.map(Object.values)];
  return lines.map((cells) => `"${cells.join('","')}"\r\n`).join('');
}

async function setup(t) {
  const folder = await mkdtemp(join(tmpdir(), 'sluice-sync-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  const env = { SLUICE_ADMIN_KEY: adminKey, SLUICE_ENCRYPTION_KEYS: randomBytes(32).toString('base64') };
  const stage = new Stage(t, await createTestDatabase(t), env);
  const [site, { url }] = await Promise.all([startWordPress(t), stage.add()]);
  const { credentials } = site;
  await stage.client.putUpstream('site', site.url, { credentials, idempotency_header: null, timeout_ms: hangMs });
  const { admin } = new SluiceClient({ baseUrl: url, apiKey: adminKey });
  const { key } = await admin.apiKeys.create({ name: 'nightly', scopes: ['submit', 'read'] });

  const write = (name, list) => writeFile(join(folder, name), toCsv(list));
  async function sync(file, ...flags) {
    await write('users.csv', file);
    const [before, earlierCalls] = await Promise.all([site.users(), site.calls()]);
    const args = [...command, '--url', url, '--json', ...flags];
    const { code, stdout, stderr } = await startProgram(t, args, { cwd: folder, env: { SLUICE_API_KEY: key } }).ended;
    const table = await site.users();
    const newPasswords = table.filter(({ id, hash }) => before.some((old) => old.id === id && old.hash !== hash));
    t.strictSame(loginsOf(newPasswords), [], 'the run changes no password hash');
    return { code, stderr, ...JSON.parse(stdout), table, calls: (await site.calls()).slice(earlierCalls.length) };
  }
  const createByHand = ({ login, email, password }) =>
    site.send('POST', '/users', { username: login, email, password, name: 'Entered by hand' });
  return { site, write, sync, createByHand };
}

t.test('after three nights, the users of WordPress equal the file, and each has kept its password', async (t) => {
  const { site, write, sync, createByHand } = await setup(t);
  const [third, twentieth] = [rows / 3, rows / 20];
  const existing = users(0, third).map((row) => ({ ...row, password: `chosen by ${row.login}` }));
  for (const row of [...existing, user(9999)]) await createByHand(row);
  const atStart = await site.users();
  // The export also has the administrator and one more user, which the file never has.
  const foreign = atStart.filter(({ login }) => !loginsOf(existing).includes(login));
  await write(
    'export.csv',
    atStart.map(({ login, id }) => ({ login, api_id: id })),
  );
  const tableEquals = ({ table }, file, title) =>
    t.strictSame(profilesOf(table), profilesOf([...file, ...foreign]), title);

  const firstFile = users(0, rows);
  const night1 = await sync(firstFile, '--adopt', 'export.csv');
  t.strictSame(
    [night1.code, night1.counts],
    [0, { ...noCounts, created: rows - third, updated: third }],
    'night 1 updates the adopted users, and creates the others',
    night1,
  );
  tableEquals(night1, firstFile, 'the table has each row once');
  const firstIds = new Map(night1.table.map(({ login, id }) => [login, id]));

  // Each of these groups has adopted and created users.
  const group = (nth) => firstFile.filter((_, index) => index % 20 === nth);
  const left = group(0);
  const changed = group(1).map((row) => ({ ...row, email: `new.${row.email}`, role: 'editor' }));
  const onlyPassword = group(2).map((row) => ({ ...row, password: 'a later password' }));
  const removed = { ...firstFile.at(-1), name: 'Renamed' };
  const touched = loginsOf([...left, ...changed, ...onlyPassword, removed]);
  const same = [...onlyPassword, ...firstFile.filter(({ login }) => !touched.includes(login))];
  const added = users(rows, twentieth);
  await site.send('DELETE', `/users/${firstIds.get(removed.login)}?force=true&reassign=false`);
  const night2 = await sync([...changed, ...same, ...added, removed]);
  const counts = { created: added.length, updated: changed.length, deleted: left.length, unchanged: same.length };
  t.strictSame(
    [night2.code, night2.counts],
    [1, { ...noCounts, ...counts, unconfirmed: 1 }],
    'night 2 sends nothing for a changed password',
    night2,
  );
  t.match(night2.troubles, strictly([{ key: removed.login, trouble: 'missing', status: 404 }]), 'it reports the 404');
  tableEquals(night2, [...changed, ...same, ...added], 'one 404 does not create the deleted user again');

  const renamed = added.map((row) => ({ ...row, name: `Senior ${row.name}` }));
  const thirdFile = [removed, left[0], ...renamed, ...same, ...changed];
  const night3 = await sync(thirdFile);
  t.strictSame(
    [night3.code, night3.counts],
    [0, { ...noCounts, created: 2, updated: renamed.length, unchanged: same.length + changed.length }],
    'night 3 creates the deleted user and a returning one',
    night3,
  );
  tableEquals(night3, thirdFile, 'the table equals the file');
  const callsWith = (pattern) => night3.calls.filter((call) => pattern.test(call));
  t.match(callsWith(/ 404$/), strictly([/^PUT /, /^GET /]), 'a read has shown that the user is gone');
  t.equal(callsWith(/^PUT .* 200$/).length, renamed.length, 'no unchanged user got an update');

  const withNewId = night3.table.filter(({ login, id }) => firstIds.has(login) && firstIds.get(login) !== id);
  t.strictSame(loginsOf(withNewId).sort(), loginsOf([left[0], removed]), 'only these two have new ids');
  const kept = existing.filter(({ login }) => !loginsOf(left).includes(login));
  const passwords = new Map([...firstFile, ...added, ...kept].map(({ login, password }) => [login, password]));
  t.strictSame(
    (await site.signIn(Object.fromEntries(passwords))).sort(),
    loginsOf(thirdFile).sort(),
    'adopted users sign in with their own passwords, and created ones with their first',
  );

  const again = await sync(thirdFile);
  t.strictSame(
    [again.code, again.counts, again.calls],
    [0, { ...noCounts, unchanged: thirdFile.length }, []],
    'a further run makes no call',
    again,
  );
});
