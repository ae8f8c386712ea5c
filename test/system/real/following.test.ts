/**
 * Meilisearch accepts any document with a 202, and refuses a bad one only in its task. With the definitions and the command of
 * docs/guides/following.md, its index must agree with the state of each job, also if replicas are killed between and during polls.
 * A proxy records the calls and delays some responses, but changes none.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { fences, readDocument, section } from '../../support/documents.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { listen } from '../../support/listen.ts';
import { startProgram } from '../../support/program.ts';
import { programFile } from '../../support/quick-program.ts';
import { curlRequest, shellCommands } from '../../support/shell-commands.ts';
import { bySize } from '../../support/size.ts';
import { Stage } from '../../support/stage.ts';
import { tableRun } from '../../support/table-run.ts';
import { startRealServer } from './real-server.ts';

const guide = readDocument('docs/guides/following.md');
const path = '/indexes/products/documents';
const headers = { 'content-type': 'application/json' };
const isGood = (id) => !id.includes(' ');
const makeIds = (count, bad) =>
  Array.from({ length: count }, (_, at) => `p${at % (count / bad) === 7 ? ' ' : '-'}${at}`);
const singleIds = bySize({ small: makeIds(60, 6), full: makeIds(200, 20) });

function commandUnder(heading, searchUrl) {
  const [{ words }] = shellCommands(fences(section(guide, heading))[0].text);
  return words.map((word) => word(new Map()).replace('http://127.0.0.1:7700', searchUrl));
}

async function startMeilisearch(t) {
  const { port } = await startRealServer(t, 'meilisearch', ({ port }) => ({
    args: ['--no-analytics', `--http-addr=127.0.0.1:${port}`, '--max-indexing-threads=1', '--log-level=WARN'],
  }));
  const url = `http://127.0.0.1:${port}`;
  const list = async (path) => (await (await fetch(`${url}${path}?limit=10000`)).json()).results;
  return { url, tasks: () => list('/tasks'), storedIds: async () => (await list(path)).map(({ id }) => id).sort() };
}

async function startProxy(t, searchUrl) {
  const calls = [];
  let trap = null;
  const server = createServer(async (request, response) => {
    const { method, url } = request;
    const body = await text(request).catch(() => null);
    if (body === null) return;
    const isPoll = method === 'GET';
    const call = isPoll
      ? calls.find(({ uid }) => url === `/tasks/${uid}`)
      : { ids: JSON.parse(body).map(({ id }) => id) };
    if (!isPoll) calls.push(call);
    const answer = await fetch(searchUrl + url, { method, headers, body: body || undefined });
    const task = await answer.json();
    if (isPoll) call.polledStatus = task.status;
    else call.uid = task.taskUid;
    const release = () => response.writeHead(answer.status, headers).end(JSON.stringify(task));
    if (trap?.method === method && !trap.caught) trap.caught = { ids: call.ids, release };
    else release();
  });
  return {
    url: `http://127.0.0.1:${await listen(t, server)}`,
    calls,
    /** Keeps back the response to the next request with this method. */
    keepBack(method) {
      trap = { method };
      return eventually(`a ${method} waits for its response`, () => trap.caught);
    },
  };
}

async function setup(t, headings) {
  // The first use of follow takes the database over.
  const stage = new Stage(t, await createTestDatabase(t, { fresh: true }));
  const [search] = await Promise.all([startMeilisearch(t), stage.scaleTo(bySize({ small: 2, full: 3 }))]);
  const proxy = await startProxy(t, search.url);
  const requests = headings.map((heading) => curlRequest(commandUnder(heading, proxy.url), new Map()));
  const patience = { ...requests[0], method: 'PATCH', body: JSON.stringify({ timeout_ms: hangMs }) };
  for (const { url, ...request } of [...requests, patience]) {
    const response = await fetch(stage.next().url + new URL(url).pathname, request);
    if (!response.ok) throw new Error(await response.text());
  }
  return { stage, search, proxy };
}

async function runningJobs(stage) {
  const rows = await stage.query(
    'select j.body, r.worker_id from sluice.running_jobs r join sluice.jobs j on j.id = r.job_id',
  );
  return rows.map(({ body, worker_id }) => ({ id: JSON.parse(body)[0].id, workerId: worker_id }));
}

/** The test ends the lease itself, because a short lease could also end on a slow machine. */
async function replaceWorker(stage, id) {
  await stage.kill(stage.replicas.find(({ workerId }) => workerId === id));
  await stage.query('update sluice.workers set lease_expires_at = now() where id = $1', [id]);
  await stage.add();
}

/** Kills one replica after it has stored an acceptance, and one during a poll. */
async function runWithKills(t, { stage, proxy }, ids) {
  const upstreams = () => stage.client.admin.upstreams;
  async function resumeUntil(method) {
    const [kept] = await Promise.all([proxy.keepBack(method), upstreams().resume('search')]);
    return { ...kept, ...(await runningJobs(stage)).find(({ id }) => kept.ids.includes(id)) };
  }
  await upstreams().pause('search');
  const { batch_id, items } = await stage.client.submit(
    'search',
    ids.map((id) => ({ idempotency_key: id, path, body: [{ id }] })),
  );
  const jobOf = (id) => stage.client.job(items[ids.indexOf(id)].job_id);

  const call = await resumeUntil('POST');
  await upstreams().pause('search');
  call.release();
  await eventually('no call runs', async () => (await runningJobs(stage)).length === 0);
  const waiting = await jobOf(call.id);
  t.match(`${waiting.state} after ${waiting.attempts[0].status}`, /^(scheduled|ready) after 202$/, 'it waits to poll');
  await replaceWorker(stage, call.workerId);

  const poll = await resumeUntil('GET');
  await replaceWorker(stage, poll.workerId);
  await stage.client.waitForBatch(batch_id, hangMs, ({ jobs }) => jobs.ready + jobs.running + jobs.scheduled === 0);
  const states = [];
  for await (const { index, state } of stage.client.answers(batch_id, { follow: false })) states[index] = state;
  return { states, jobOf };
}

for (const [title, ids, headings, largestCall] of [
  ['of single documents, each tenth is bad and fails', singleIds, [], 1],
  [
    'of 1,000 documents in packs, only the 5 bad ones fail',
    makeIds(1000, 5),
    ['## Send many documents in one call'],
    100,
  ],
]) {
  t.test(`with kills between and during polls: ${title}`, async (t) => {
    const { stage, search, proxy } = await setup(t, ['## Declare the rule', ...headings]);
    const { states, jobOf } = await runWithKills(t, { stage, proxy }, ids);

    t.strictSame(await search.storedIds(), ids.filter(isGood).sort(), 'the index has the good documents');
    t.strictSame(
      states,
      ids.map((id) => (isGood(id) ? 'succeeded' : 'failed')),
    );
    for (const id of ids.filter((id) => !isGood(id))) {
      const { response, reconciliations } = await jobOf(id);
      t.match(response.message, new RegExp(`^Document identifier ."${id}". is invalid`));
      t.strictSame([response.status, reconciliations.at(-1).verdict], [200, 'ended']);
    }
    t.equal(Math.max(...proxy.calls.map(({ ids }) => ids.length)), largestCall);
    t.equal((await search.tasks()).length, proxy.calls.length, 'each call has become a task');

    const histories = ids.map((id) => proxy.calls.filter((call) => call.ids.includes(id)));
    const accepted = await stage.query(`select j.idempotency_key as id from sluice.attempts a
      join sluice.jobs j on j.id = a.job_id where 202 in (a.status, a.accepted_status)`);
    t.strictSame(
      ids.map((id) => accepted.filter((attempt) => attempt.id === id).length),
      histories.map((calls) => calls.filter(({ polledStatus }) => polledStatus).length),
      'each stored acceptance was polled',
    );
    const mayFollow = (call, next) =>
      call.polledStatus === undefined || (call.polledStatus === 'failed' && next.ids.length < call.ids.length);
    t.strictSame(
      histories.filter((calls) => calls.slice(1).some((next, at) => !mayFollow(calls[at], next))),
      [],
      'after that, a document goes again only in a smaller pack, and only if its task has failed',
    );
  });
}

t.test('`sluice run` with bad rows exits with 1, and its table agrees with the index', async (t) => {
  const [search, run] = await Promise.all([startMeilisearch(t), tableRun(t, programFile())]);
  const ids = singleIds;
  writeFileSync(join(run.folder, 'products.csv'), `id,name\n${ids.map((id) => `${id},Kettle\n`).join('')}`);
  const args = commandUnder('## Send a table', search.url).slice(2);
  const { code, stderr } = await startProgram(t, args, { cwd: run.folder }).ended;

  t.equal(code, 1, 'the exit code', { stderr });
  t.strictSame(await search.storedIds(), ids.filter(isGood).sort());
  const rows = readFileSync(join(run.folder, 'output.csv'), 'utf8').trimEnd().split('\n').slice(1);
  t.strictSame(
    rows.map((line) => [line.split(',')[0], line.match(/,(succeeded|failed),/)?.[1], /is invalid/.test(line)]),
    ids.map((id) => [id, isGood(id) ? 'succeeded' : 'failed', !isGood(id)]),
  );
  t.equal((await search.tasks()).length, ids.length, 'no row was sent twice');
});
