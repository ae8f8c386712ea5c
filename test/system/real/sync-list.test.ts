/**
 * Four nights of `sluice sync --list` at the posts of WordPress, behind nginx with a limit. Half of the posts exist beforehand, an
 * editor changes some, and the state gets lost. WordPress accepts a title twice, so its table shows every double, and is the judge.
 */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { createTestDatabase } from '../../support/database.ts';
import { hangMs } from '../../support/eventually.ts';
import { startProgram } from '../../support/program.ts';
import { bySize } from '../../support/size.ts';
import { Stage } from '../../support/stage.ts';
import { startWordPress } from '../../support/wordpress.ts';

const { rows, perPage } = bySize({ small: { rows: 60, perPage: 25 }, full: { rows: 1000, perPage: 100 } });
const perSecond = 20;
const adminKey = 'admin-key-of-the-site';
const command = [
  ...'sync posts.csv --upstream site --path /posts --key-column title --state posts.sync --delete'.split(' '),
  ...['--delete-path', '/posts/{api_id}?force=true'],
  ...['--list', `/posts?context=edit&status=any&orderby=id&per_page=${perPage}`],
  ...['--next', 'link', '--list-key', '/title/raw'],
];
const selectPosts = `
select json_object('id', ID, 'title', post_title, 'content', post_content, 'status', post_status)
  from wp_posts where post_type = 'post' order by ID`;

const post = (number) => ({
  title: `Café news, no. ${String(number).padStart(4, '0')}`,
  content: `<p>We have ${number} cups.</p>\n<p>It's "enough".</p>`,
  status: number % 3 === 0 ? 'draft' : 'publish',
});
const posts = (from, count) => Array.from({ length: count }, (_, nth) => post(from + nth));
const withContent = (list, content) => list.map((row) => ({ ...row, content }));
const titlesOf = (list) => list.map(({ title }) => title).sort();
const without = (list, others) => list.filter(({ title }) => !others.some((other) => other.title === title));
const cellsOf = (list) => list.map(({ title, content, status }) => [title, content, status]).sort();
const countsOf = ({ code, counts, writes }) => ({ code, ...counts, ...writes });
const zeros = { created: 0, updated: 0, deleted: 0, unchanged: 0, absent: 0, unconfirmed: 0 };

/** The exit code, the counts, and the writes that nginx has logged, of a run that has made one call for each change. */
function expected(code, counts) {
  const all = { ...zeros, ...counts };
  return { code, ...all, POST: all.created, PUT: all.updated, DELETE: all.deleted };
}

function toCsv(list) {
  const lines = [Object.keys(list[0]), ...list.map(Object.values)];
  return lines.map((cells) => `"${cells.map((cell) => cell.replaceAll('"', '""')).join('","')}"\r\n`).join('');
}

async function setup(t) {
  const folder = await mkdtemp(join(tmpdir(), 'sluice-sync-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  const env = { SLUICE_ADMIN_KEY: adminKey, SLUICE_ENCRYPTION_KEYS: randomBytes(32).toString('base64') };
  const stage = new Stage(t, await createTestDatabase(t), env);
  const [site, { url }] = await Promise.all([startWordPress(t, { perSecond }), stage.add()]);
  const { credentials } = site;
  await stage.client.putUpstream('site', site.url, { credentials, idempotency_header: null, timeout_ms: hangMs });
  await stage.client.putRateLimit('site', { algorithm: 'token_bucket', limit: perSecond, per: 1, upstreams: ['site'] });
  const { admin } = new SluiceClient({ baseUrl: url, apiKey: adminKey });
  const { key } = await admin.apiKeys.create({ name: 'nightly', scopes: ['submit', 'read'] });
  const readTable = () => site.database.selectJson(selectPosts);

  async function sync(file, ...flags) {
    await writeFile(join(folder, 'posts.csv'), toCsv(file));
    const earlierCalls = await site.calls();
    const args = [...command, '--url', url, '--json', ...flags];
    const { code, stdout, stderr } = await startProgram(t, args, { cwd: folder, env: { SLUICE_API_KEY: key } }).ended;
    const calls = (await site.calls()).slice(earlierCalls.length).map((call) => call.replace(/ \S+ /, ' '));
    const count = (start) => calls.filter((call) => call.startsWith(start)).length;
    t.comment([`exit code ${code}`, ...[...new Set(calls)].map((kind) => `${kind}: ${count(kind)}`)].join(', '));
    const passed = (method) => count(method) - count(`${method} 429`);
    const writes = { POST: passed('POST'), PUT: passed('PUT'), DELETE: passed('DELETE') };
    return { code, stderr, ...JSON.parse(stdout || '{}'), writes };
  }
  async function byHand(method, list, { query = '', body = undefined } = {}) {
    const ids = new Map((await readTable()).map(({ title, id }) => [title, id]));
    for (const row of list) {
      if (method === 'POST') await site.send(method, '/posts', row);
      else await site.send(method, `/posts/${ids.get(row.title)}${query}`, body);
    }
  }
  return { sync, byHand, readTable, loseState: () => rm(join(folder, 'posts.sync')) };
}

t.test('after four nights with an editor and a lost state, the posts of WordPress equal the file', async (t) => {
  const { sync, byHand, readTable, loseState } = await setup(t);
  const tableEquals = async (file, title) =>
    t.strictSame(cellsOf(await readTable()), cellsOf([...file, ...foreign]), title);
  const firstFile = posts(0, rows);
  const existing = firstFile.filter((_, index) => index % 2 === 0);
  const outdated = existing.filter((_, index) => index % 5 === 0);
  await byHand('POST', [...without(existing, outdated), ...withContent(outdated, 'Outdated'), post(9999)]);
  // WordPress also comes with a post.
  const foreign = without(await readTable(), existing);

  const night1 = await sync(firstFile, '--new');
  t.strictSame(
    countsOf(night1),
    expected(0, { created: rows / 2, updated: outdated.length, unchanged: existing.length - outdated.length }),
    'night 1 adopts the existing posts, updates those that differ, and creates the others',
    night1,
  );
  t.strictSame(night1.only_at_api.map(({ key }) => key).sort(), titlesOf(foreign), 'it names the foreign posts');
  await tableEquals(firstFile, 'the table has each row once');

  const group = (nth) => firstFile.filter((_, index) => index % 20 === nth);
  const [left, changed, edited, removed] = [group(0), withContent(group(1), 'Changed'), group(2), group(3)];
  const [restored, purged] = group(4);
  const added = posts(rows, rows / 20);
  const secondFile = [...changed, ...without(firstFile, [...left, ...changed]), ...added];
  await byHand('PUT', edited, { body: { content: 'Edited by hand' } });
  await byHand('DELETE', removed, { query: '?force=true' });
  await byHand('DELETE', [restored, purged]);
  await byHand('POST', withContent([added[0]], 'Entered by hand'));
  const night2 = await sync(secondFile);
  const [created, updated] = [removed.length + added.length - 1, changed.length + edited.length + 1];
  const unchanged = secondFile.length - created - updated - 2;
  t.strictSame(
    countsOf(night2),
    expected(5, { created, updated, deleted: left.length, unchanged, unconfirmed: 2 }),
    "night 2 undoes the editor's edits and deletes, and adopts the post that was entered by hand",
    night2,
  );
  t.strictSame(
    night2.troubles.map(({ key, trouble }) => [key, trouble]).sort(),
    titlesOf([restored, purged]).map((title) => [title, 'unlisted']),
    'the posts in the trash wait for a person',
  );
  const inTrash = [restored, purged].map((row) => ({ ...row, status: 'trash' }));
  await tableEquals([...without(secondFile, inTrash), ...inTrash], 'only these differ from the file');

  await byHand('PUT', [restored], { body: { status: 'pending' } });
  await byHand('DELETE', [purged], { query: '?force=true' });
  const thirdFile = [...secondFile, left[0]];
  const night3 = await sync(thirdFile);
  t.strictSame(
    countsOf(night3),
    expected(0, { created: 2, updated: 1, unchanged: thirdFile.length - 3 }),
    'night 3 updates the restored post, and creates the purged one and a returning one',
    night3,
  );
  await tableEquals(thirdFile, 'the table equals the file');

  await loseState();
  const [revised, latest] = [withContent(group(5), 'Revised'), posts(2 * rows, rows / 20)];
  const fourthFile = [...without(thirdFile, revised), ...revised, ...latest];
  const refused = await sync(fourthFile);
  t.strictSame([refused.code, refused.writes], [2, { POST: 0, PUT: 0, DELETE: 0 }], 'a lost state stops the run');
  const shown = /(\d+) of \d+ rows are not listed/.exec(refused.stderr)?.[1];
  t.equal(Number(shown), latest.length, 'the refusal says how many rows would be created', refused);
  const night4 = await sync(fourthFile, '--new');
  t.strictSame(
    countsOf(night4),
    expected(0, { created: latest.length, updated: revised.length, unchanged: thirdFile.length - revised.length }),
    'night 4 replaces the state, and sends only the changes',
    night4,
  );
  await tableEquals(fourthFile, 'the table equals the file');

  const again = await sync(fourthFile);
  t.strictSame(countsOf(again), expected(0, { unchanged: fourthFile.length }), 'a further night writes nothing', again);
});
