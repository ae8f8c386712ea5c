/** What a submission says when a script runs a second time. */
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import type { SettleRow } from '../../../../src/engine/io/settle/settle-jobs.ts';
import { heldUnknown, workerByHand } from '../../../support/claims.ts';
import { formsOf, useIntake } from '../../../support/intake.ts';
import { refused } from '../../../support/ordered-jobs.ts';
import { containing, strictly } from '../../../support/patterns.ts';

const item = (key: string, fields: object = {}) => ({ idempotency_key: key, ...fields });
const production = { base_url: 'https://production.example.test' };

async function setup(t: Test) {
  const intake = await useIntake(t);
  const { database } = intake;
  const worker = await workerByHand(database);
  const send = async (method: 'POST' | 'PUT', url: string, payload: object = {}) => {
    const { statusCode, body } = await intake.app.app.inject({ method, url, payload });
    if (statusCode >= 300) throw new Error(body);
  };
  const run = async (sent: object, end: Partial<SettleRow> = {}) => {
    await intake.submit([sent]);
    const [job] = await worker.work(1, end);
    return job!.jobId;
  };
  await run(item('done'));
  const failed = await run(item('failed'), refused);
  await send('POST', `/v1/jobs/${await run(item('unknown'), heldUnknown)}/cancel`);
  return {
    ...intake,
    send,
    run,
    failed,
    expireKeys: () =>
      database.query(`select ${fn}.expire_keys(array(select id from sluice.batches), 0, 9, 'infinity')`),
    warnings: async (...items: object[]) => (await formsOf(intake, items).dryRun()).warnings,
    /** A dry run, a JSON batch, a stream, and the replays of both. */
    async inEachForm(items: object[]) {
      const { dryRun, batch, stream } = formsOf(intake, items);
      const [a, b] = [crypto.randomUUID(), crypto.randomUUID()];
      return [await dryRun(), await batch(a), await batch(a), await stream(b), await stream(b)];
    },
  };
}

t.test('duplicates that have succeeded at another address get a warning', async (t) => {
  const intake = await setup(t);
  const { putUpstream, warnings, run } = intake;
  const key = crypto.randomUUID();
  await formsOf(intake, [item('done')]).batch(key);
  await putUpstream('api', { idempotency_header: 'Idempotency-Key' });
  t.equal(await warnings(item('done')), undefined, 'a new header is no new address');
  await run(item('corrected', { replaces: 'failed' }));
  await putUpstream('api', production);
  for (const response of await intake.inEachForm([item('done')]))
    t.match(response.warnings, strictly([/another base_url/]));
  t.match(await warnings(item('failed')), strictly([/another base_url/]), 'its replacement went there');
  t.equal((await formsOf(intake, [item('done')]).batch(key)).warnings, undefined, 'the intake decides');
  await run(item('later'));
  t.equal(await warnings(item('later'), item('unknown'), item('done', { body: 2 })), undefined);
  await putUpstream('api', { base_url: 'https://API.example.test:443/' });
  t.equal(await warnings(item('done')), undefined, 'the move is undone');
  t.match(await warnings(item('later')), strictly([/another base_url/]));
  await intake.database.query('update sluice.upstreams set former_addresses = null');
  t.equal(await warnings(item('later')), undefined, 'an earlier release has not recorded the address');
});

t.test("an account's own address counts before that of its upstream", async (t) => {
  const { putUpstream, warnings, run, send } = await setup(t);
  await putUpstream('api', { accounts: 'optional' });
  const put = (name: string, account: object) => send('PUT', `/admin/upstreams/api/accounts/${name}`, account);
  const [own, shared] = [item('own', { partition_key: 'own' }), item('shared', { partition_key: 'shared' })];
  await put('own', { base_url: 'https://own.example.test' });
  await put('shared', {});
  await run(own);
  await run(shared);
  await putUpstream('api', production);
  t.equal(await warnings(own), undefined);
  t.match(await warnings(shared), strictly([/another base_url/]));
  await put('own', { base_url: 'https://other.example.test' });
  await put('shared', { base_url: 'https://api.example.test' });
  t.match(await warnings(own), strictly([/another base_url/]));
  t.equal(await warnings(shared), undefined);
});

t.test('a conflict says whether a new key would be a second call', async (t) => {
  const { inEachForm, get } = await setup(t);
  const responses = await inEachForm(['done', 'unknown', 'failed'].map((key) => item(key, { body: 2 })));
  for (const { items } of responses) {
    const messages = items.map(({ errors }) => errors[0].message);
    t.match(messages, strictly([/has succeeded.*second call$/, /in doubt.*second call$/, /"replaces"/]));
  }
  t.match(
    (await get(`/v1/batches/${responses[1].batch_id}/failures`)).body,
    strictly({
      refused: [
        {
          items: 3,
          advice: /For 1 .* has succeeded.*For 1 .* in doubt.*For 1 .* not in doubt.*"replaces".*keeps its advice/,
        },
      ],
    }),
  );
});

t.test('a conflict with a job whose replacement has succeeded gets no advice to replace it', async (t) => {
  const { inEachForm, get, run } = await setup(t);
  await run(item('corrected', { body: 2, replaces: 'failed' }));
  const responses = await inEachForm([item('failed', { body: 2 })]);
  t.match(
    (await get(`/v1/batches/${responses[1].batch_id}/failures`)).body,
    strictly({ refused: [{ advice: /has succeeded, so a new key would be a second call\. GET/ }] }),
  );
});

t.test('a duplicate that needs a retry says if its job is in doubt or dismissed', async (t) => {
  const { inEachForm, send, failed } = await setup(t);
  await send('POST', `/v1/jobs/${failed}/dismiss`);
  for (const { items } of await inEachForm([item('done'), item('unknown'), item('failed')])) {
    const flags = items.map((each) => ['needs_retry', 'in_doubt', 'dismissed'].filter((name) => name in each));
    t.same(flags, [[], ['needs_retry', 'in_doubt'], ['needs_retry', 'dismissed']]);
  }
});

t.test('an accepted item with the key of a kept job gets a warning, also among many duplicates', async (t) => {
  const intake = await setup(t);
  const others = Array.from({ length: 40 }, (_, n) => item(`other-${n}`));
  await intake.expireKeys();
  for (const { warnings } of await intake.inEachForm(others)) t.equal(warnings, undefined);
  const { dryRun, batch } = formsOf(intake, others.toSpliced(3, 0, item('done')));
  const { stream } = formsOf(intake, [item('failed'), item('new')]);
  const [a, b] = [crypto.randomUUID(), crypto.randomUUID()];
  for (const { warnings } of [await dryRun(), await batch(a), await batch(a), await stream(b), await stream(b)])
    t.match(warnings, strictly([/SLUICE_KEY_RETENTION_DAYS/]));
});

t.test('`replaces` with an expired key says what became of its job', async (t) => {
  const { submit, expireKeys, failed } = await setup(t);
  await expireKeys();
  const items = await submit(['done', 'unknown', 'failed'].map((key) => item(`${key}-2`, { replaces: key })));
  t.match(
    items.map(({ errors }) => errors![0]!.message),
    strictly([
      /has expired.*second call/,
      /has expired.*Check at the API whether/,
      containing(`POST /v1/jobs/${failed}/dismiss`),
    ]),
  );
});
