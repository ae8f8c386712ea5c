/** A method for every route: each is called, and what was asked for is compared with the OpenAPI document. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { SluiceClient } from '../../../../src/clients/library/index.ts';

/** For probes and Prometheus; and those that do what `?key=` does, for fewer keys. */
const left = new Set(['GET /livez', 'GET /readyz', 'GET /metrics', 'GET /v1/receipts/{}', 'PUT /v1/receipts/{}']);

t.test('every route of the document has a method, and no method asks for another', async (t) => {
  const { paths } = JSON.parse(readFileSync(new URL('../../../../openapi/openapi.json', import.meta.url), 'utf8')) as {
    paths: Record<string, Record<string, unknown>>;
  };
  const routes = new Set<string>();
  for (const [path, methods] of Object.entries(paths)) {
    for (const method of Object.keys(methods)) {
      const route = `${method.toUpperCase()} ${path.replaceAll(/\{\w+\}/g, '{}')}`;
      if (!left.has(route)) routes.add(route);
    }
  }

  const asked = new Set<string>();
  const client = new SluiceClient({
    attempts: 1,
    async fetch(input, init) {
      const { pathname } = new URL(String(input));
      asked.add(`${init?.method} ${pathname.replaceAll('ID', '{}')}`);
      return new Response(null, { status: 404 });
    },
  });
  const { admin } = client;
  const { upstreams, rateLimits, queues, accounts, apiKeys } = admin;
  const none = {} as never;
  const lists = [client.listBatches(), client.batchItems('ID'), client.exportItems('ID'), client.listJobs()];
  const adminLists = [upstreams.list(), rateLimits.list(), queues.list(), accounts.list('ID'), apiKeys.list()];
  const calls: Array<Promise<unknown>> = [
    ...[...lists, ...adminLists, admin.rateWindows(), admin.deadLetters(), admin.workers()].map((list) => list.next()),
    ...[client.events('ID').next(), client.answers('ID', { patienceMs: 0 }).next(), client.getAnswer('ID')],
    client.submitBatch({ items: [] }),
    client.dryRun({ items: [] }),
    client.submitLines(['{}']).end(),
    ...[client.getBatch('ID'), client.cancelBatch('ID'), client.closeBatch('ID'), client.resumeBatch('ID')],
    ...[client.getJob('ID'), client.explainJob('ID'), client.cancelJob('ID'), client.retryJob('ID')],
    ...[
      client.batchFailures('ID'),
      client.batchSuspects('ID'),
      client.retryBatch('ID'),
      client.judgeBatch('ID'),
      client.dismissBatch('ID'),
      client.dismissJob('ID'),
    ],
    ...[
      client.putBatchFile('ID', new Blob(['a']), { name: 'a' }),
      client.getBatchFile('ID'),
      client.getBatchFileInfo('ID'),
    ],
    ...[client.cancelJobs(none), client.retryJobs(none), client.dismissJobs(none), client.eraseJobs(none)],
    client.upstreamAliases('ID'),
    ...[client.accounts.list('ID').next(), client.accounts.get('ID', 'ID'), client.accounts.delete('ID', 'ID')],
    ...[client.accounts.put('ID', 'ID', none), client.accounts.patch('ID', 'ID', none)],
    client.listCalls(none).next(),
    ...[client.listRuns(), client.recordRun(none)],
    admin.tenants().next(),
    client.results().next(),
    client.getReceipt('ID'),
    client.putReceipt('ID'),
    client.lookUpReceipts(['ID']),
    ...[upstreams, rateLimits, queues].flatMap((kind) => [kind.get('ID'), kind.put('ID', none), kind.delete('ID')]),
    rateLimits.patch('ID', none),
    ...[upstreams, queues].flatMap((kind) => [kind.pause('ID'), kind.resume('ID'), kind.patch('ID', none)]),
    ...[accounts.get('ID', 'ID'), accounts.put('ID', 'ID', none), accounts.delete('ID', 'ID')],
    accounts.patch('ID', 'ID', none),
    ...[apiKeys.get('ID'), apiKeys.create(none), apiKeys.delete('ID')],
    ...[
      admin.rateWindow('ID'),
      admin.auditRateWindow('ID'),
      admin.getRateWindowPeriods('ID'),
      admin.coolDownRateWindow('ID', none),
    ],
    ...[admin.pauseRateWindow('ID'), admin.resumeRateWindow('ID'), admin.resetRateWindow('ID')],
    ...[admin.redriveDeadLetters(none), admin.dismissDeadLetters(none), admin.deadLetterGroups()],
    ...[admin.overview(), admin.presets(), admin.resume(), admin.stats(), admin.history(), client.me()],
  ];
  for (const { status } of await Promise.allSettled(calls)) t.equal(status, 'rejected');
  for (const method of ['GET', 'POST', 'PUT', 'PATCH', 'DELETE']) await client.fetch('ID')('/ID', { method });
  t.same([...asked].sort(), [...routes].sort());
});
