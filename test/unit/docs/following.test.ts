/** The rules of examples/following and of its guide, on responses that have the shapes which their providers document. */
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { decideAcceptance } from '../../../src/engine/decisions/operations/accept.ts';
import { decidePackEnding } from '../../../src/engine/decisions/operations/pack-ending.ts';
import { findEnding } from '../../../src/engine/decisions/operations/poll.ts';
import { readAnswer, requestedDelayMs } from '../../../src/engine/decisions/outcome/meaning.ts';
import { readSetup } from '../../../src/testing/read-setup.ts';
import { claimedJob, upstream } from '../../support/claimed-job.ts';
import { readDocument, section } from '../../support/documents.ts';
import { response } from '../../support/packed-jobs.ts';

const page = readDocument('docs/guides/following.md');
const context = { random01: 0, nowWallMs: 0 };

function setup(provider, accepting) {
  const { upstreams } = JSON.parse(readDocument(`examples/following/${provider}.json`));
  return setupWith(upstreams[provider], accepting);
}

function setupWith(definition, accepting) {
  const api = upstream({ ...definition, idempotency_header: null });
  const accept = (result) => decideAcceptance(claimedJob(), api, result, context);
  const { operation } = accept(accepting);
  return {
    api,
    operation,
    address: definition.base_url + operation.path,
    call: (result) => {
      const accepted = accept(result);
      if (accepted === null) return readAnswer(result.answer, api, 0).meaning;
      return accepted.next.kind === 'held' ? 'hold' : 'follow';
    },
    poll: (status, body, headers = {}) => findEnding(operation, api, response(status, body, headers)),
  };
}

t.test('a service accepts each file', async (t) => {
  for (const provider of ['azure', 'google', 'replicate', 'zendesk']) {
    const definitions = fileURLToPath(new URL(`../../../examples/following/${provider}.json`, import.meta.url));
    await t.resolves(readSetup({ definitions, env: {}, secrets: {} }), provider);
  }
});

const azure = 'https://management.azure.com/subscriptions/s1/providers/Microsoft.Storage';
const location = `${azure}/operationResults/7?monitor=true&api-version=2024-01-01`;

t.test('Azure: the body at Azure-AsyncOperation decides, also if there is a Location', async (t) => {
  const url = `${azure}/operations/7?api-version=2024-01-01`;
  for (const accepting of [201, 202]) {
    const { address, poll } = setup('azure', response(accepting, '', { location, 'azure-asyncoperation': url }));
    t.equal(address, url);
    t.strictSame(
      ['InProgress', 'Succeeded', 'succeeded', 'Failed', 'Canceled'].map((status) => poll(200, { status })),
      [null, 'success', 'success', 'fail', 'fail'],
    );
    t.strictSame([poll(200, {}), poll(200, ''), poll(200, '{"status":'), poll(400, '')], [null, null, null, null]);
  }
});

t.test('Azure: the status at Location decides', async (t) => {
  const { address, call, poll } = setup('azure', response(202, '', { location }));
  t.equal(address, location);
  t.strictSame([poll(202, ''), poll(200, { name: 'store' }), poll(204, '')], [null, 'success', 'success']);
  t.strictSame(
    [400, 409, 401, 404, 429, 500].map((status) => poll(status, { error: { code: 'Refused', message: 'no' } })),
    ['fail', 'fail', null, null, null, null],
  );
  t.equal(call(response(201, { name: 'store' }, { location })), 'success');
});

const resource = (provisioningState) => ({ name: 'store', properties: { provisioningState } });
const noBody = { 'content-length': '0' };

t.test('Azure: a 200 or 201 at Location succeeds only if its body reports no failure or progress', async (t) => {
  const { poll } = setup('azure', response(202, '', { location }));
  for (const [state, ending] of Object.entries({
    Succeeded: 'success',
    Failed: 'fail',
    Canceled: 'fail',
    Deleting: null,
  })) {
    t.equal(poll(200, resource(state)), ending, state);
    t.equal(poll(200, { status: state }), ending, state);
    t.equal(poll(201, resource(state)), ending, state);
  }
  t.equal(poll(200, '', noBody), 'success');
  t.strictSame([poll(201, '', noBody), poll(201, { name: 'store' })], ['success', 'success']);
  t.equal(poll(202, '', noBody), null);
  t.equal(poll(202, resource('Succeeded')), null);
  t.equal(poll(200, { provisioningState: 'Failed' }), null);
  t.equal(poll(200, { error: { code: 'Refused' } }), null);
  t.equal(poll(200, '<html><title>Back soon</title></html>', { 'content-type': 'text/html' }), null);
});

t.test('Azure: without an address, unfinished work holds the job', async (t) => {
  const { api, call } = setup('azure', response(202, '', { location }));
  for (const status of [200, 201]) {
    t.strictSame(
      ['Succeeded', 'Failed', 'Canceled', 'Creating', 'Migrating'].map((state) =>
        call(response(status, resource(state))),
      ),
      ['success', 'fail', 'fail', 'hold', 'hold'],
    );
  }
  t.equal(call(response(200, '{"properties":{"provisioningState":"Upd')), 'hold');
  t.equal(call(response(201, '', noBody)), 'hold');
  t.equal(call(response(200, '', noBody)), 'success');
  for (const headers of [{}, { location: 'https://other.example/operations/7' }]) {
    t.equal(decideAcceptance(claimedJob(), api, response(202, '', headers), context).next.kind, 'held');
  }
});

t.test('Google: done and error decide, in a poll or in the first response', async (t) => {
  const name = 'projects/shop/locations/us-east1/operations/7';
  const { address, call, poll } = setup('google', response(200, { name }));
  t.equal(address, `https://run.googleapis.com/v2/${name}`);
  for (const [fields, ending] of [
    [{}, null],
    [{ done: false }, null],
    [{ done: true, response: {} }, 'success'],
    [{ done: true, error: { code: 9, message: 'no image' } }, 'fail'],
  ]) {
    t.equal(poll(200, { name, ...fields }), ending);
    t.equal(call(response(200, { name, ...fields })), ending ?? 'follow');
  }
  t.equal(poll(404, { error: { code: 404 } }), null);
  t.equal(call(response(429, { error: { code: 429 } })), 'throttle');
});

t.test('Replicate: each final status ends the prediction', async (t) => {
  const get = 'https://api.replicate.com/v1/predictions/p7';
  const prediction = (status) => ({ id: 'p7', status, error: null, urls: { get, cancel: `${get}/cancel` } });
  const { api, address, call, poll } = setup('replicate', response(201, prediction('starting')));
  t.equal(address, get);
  t.strictSame(
    ['starting', 'processing', 'succeeded', 'failed', 'canceled', 'aborted'].map((each) => poll(200, prediction(each))),
    [null, null, 'success', 'fail', 'fail', 'fail'],
  );
  t.equal(poll(200, { ...prediction('succeeded'), data_removed: false }), 'success');
  t.equal(poll(200, { ...prediction('succeeded'), data_removed: true }), 'hold');
  t.equal(call(response(200, { results: [prediction('failed')] })), 'success');
  t.ok(api.timeout_ms > 60_000, 'a call with Prefer: wait ends in time');
});

t.test('Zendesk: each ticket gets the result with its index, and a failed operation holds its pack', async (t) => {
  const url = 'https://example.zendesk.com/api/v2/job_statuses/7.json';
  const report = (status, results = null) => ({ job_status: { id: '7', url, status, results } });
  const { api, operation, address, call, poll } = setup('zendesk', response(200, report('queued')));
  t.equal(address, url);
  t.strictSame([poll(200, report('queued')), poll(200, report('working'))], [null, null]);
  t.equal(call(response(201, { ticket: { id: 1 } })), 'success');
  const full = readAnswer(response(429, { error: 'TooManyJobs' }).answer, api, 0);
  t.strictSame([full.meaning, requestedDelayMs(full.retryAfter)], ['throttle', 10_000]);

  const members = [...'abc'].map((jobId) => claimedJob({ jobId, operation, calls: 1, body: '{"tickets":[{}]}' }));
  const pack = { entry: api.packs[0], members, otherJobs: members.slice(1) };
  function statesAfter(body) {
    const end = { ending: poll(200, body), result: response(200, body) };
    return decidePackEnding({ ...members[0], pack }, pack, api, end, context).jobs.map(
      ({ next }) => next.state ?? next.kind,
    );
  }
  const results = [
    { index: 1, error: 'TicketCreateFailed', details: 'no subject' },
    { index: 0, id: 31 },
    { index: 2 },
  ];
  t.strictSame(statesAfter(report('completed', results)), ['succeeded', 'failed', 'held']);
  t.strictSame(statesAfter(report('failed')), ['held', 'held', 'held']);
});

t.test('Meilisearch: a fault of the server is tried again, and a bad document fails', async (t) => {
  const quoted = (heading) => JSON.parse(section(page, heading).match(/(?:-d|--rule) '(.*?)'/s)[1]);
  const declared = quoted('## Declare the rule');
  const accepting = response(202, { taskUid: 7 });
  for (const rules of [declared.rules, [quoted('## Send a table')]]) {
    const { poll } = setupWith({ ...declared, rules }, accepting);
    t.strictSame(
      ['system', 'internal', 'invalid_request'].map((type) => poll(200, { status: 'failed', error: { type } })),
      ['retry', 'retry', 'fail'],
    );
  }
  const { call } = setupWith(declared, accepting);
  t.equal(call(response(422, { code: 'no_space_left_on_device', type: 'system' })), 'unavailable');
  t.equal(call(response(400, { code: 'malformed_payload', type: 'invalid_request' })), 'fail');
});
