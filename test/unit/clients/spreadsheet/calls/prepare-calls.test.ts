/** What the preparation of a table needs from the service. */
import { createServer } from 'node:http';
import t from 'tap';
import { SluiceClient } from '../../../../../src/clients/library/index.ts';
import type { PlanOptions } from '../../../../../src/clients/spreadsheet/calls/plan-calls.ts';
import { prepareCalls } from '../../../../../src/clients/spreadsheet/calls/prepare-calls.ts';
import { listen } from '../../../../support/listen.ts';
import { plan } from '../../../../support/table-plan.ts';

t.test('two values still raise an objection if the key may not ask whether the queue is FIFO', async (t) => {
  const server = createServer((request, response) =>
    response.writeHead(request.method === 'POST' ? 403 : 200).end('{}'),
  );
  const client = new SluiceClient({ baseUrl: `http://127.0.0.1:${await listen(t, server)}` });
  const { calls } = await plan('id,price\n1,10\n1,12\n', { method: 'PUT', path: '/c/{id}', orderingKey: '/c/{id}' });
  const { objections } = await prepareCalls({
    client,
    calls,
    defaults: { upstream: 'api' },
    signal: new AbortController().signal,
  });
  t.match(String(objections[0]?.cause), /different values/);
});

const { signal } = new AbortController();
type Options = Parameters<typeof prepareCalls>[1];
const rents = 'month,payee,ref\n1,Ada,a\n1,Bo,b\n';

/** The message of the refusal, or `accepted`. */
async function prepared(table: string, options: Partial<PlanOptions>, more: Options = {}, client?: SluiceClient) {
  const { calls } = await plan(table, { path: '/pay', ...options });
  return prepareCalls({ client, calls, defaults: { upstream: 'api' }, signal }, more).then(
    () => 'accepted',
    (error: Error) => error.message,
  );
}

t.test('POSTs without an id are refused, with the columns that could be one', async (t) => {
  for (const file of [rents, '{"month":1,"payee":"Ada","ref":"a"}\n{"month":1,"payee":"Bo","ref":"b"}\n']) {
    t.match(await prepared(file, {}), /--key-column.*: "payee", "ref"\n.*No later record.*--merge-equal.*--updates/s);
  }
  t.match(await prepared('a,b\n1,1\n1,2\n2,1\n', {}), /No single column/);
  t.match(await prepared(rents, { sameUrl: 'send' }), /needs an id/);
  for (const options of [{ keyColumn: ['month', 'payee'] }, { mergeEqual: true }, { updates: true }, { method: 'PUT' }])
    t.equal(await prepared(rents, options), 'accepted', JSON.stringify(options));
});

t.test('a POST that its upstream lets Sluice repeat needs no id', async (t) => {
  const definition = { resend_paths: ['/models/*'] };
  const path = '/models/{ref}';
  t.equal(await prepared(rents, { path }, { definition }), 'accepted');
  t.match(await prepared(rents, {}, { definition }), /needs an id/);
  t.match(await prepared(rents, { path }, { definition: { ...definition, on_unknown: 'hold' } }), /needs an id/);
});

t.test('only a service asks for the record of an update', async (t) => {
  const client = new SluiceClient({ fetch: async () => Response.json({}, { status: 403 }) });
  const options = { method: 'PUT', path: '/c/{payee}', headers: ['X-Store: {ref}'] };
  t.match(await prepared(rents, options, {}, client), /a header has a cell.*--ordering-key.*Nothing was sent/s);
  t.equal(await prepared(rents, options, { isLocal: true }, client), 'accepted');
});
