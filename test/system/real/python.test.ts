/** The programs of examples/python work against a real service, as docs/guides/other-languages.md shows. Needs python3. */
import { randomBytes } from 'node:crypto';
import t from 'tap';
import { signWebhook } from '../../../src/engine/decisions/credentials/types/standard-webhooks.ts';
import { createTestDatabase } from '../../support/database.ts';
import { fences, readDocument } from '../../support/documents.ts';
import { startRecordingApi } from '../../support/recording-api.ts';
import { startService } from '../../support/service.ts';
import { WalkThrough } from '../../support/walk-through.ts';

const secret = `whsec_${randomBytes(32).toString('base64')}`;

t.test('the guide with Python', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const env = { SLUICE_CALLBACK_SECRET: secret };
  const reader = await WalkThrough.start(t, await startService(t, { databaseUrl: connectionString, env }));

  const page = readDocument('docs/guides/other-languages.md');
  // test/e2e/docs/examples.test.ts runs the last section.
  const [start, ...blocks] = fences(
    page.slice(0, page.indexOf('## Use plain HTTP')).replaceAll('examples/python/', ''),
  );
  const programs = ['sluice.py', 'batch.py', 'callback.py'].map((name) => ({
    language: 'python',
    text: `# ${name}\n${readDocument(`examples/python/${name}`)}`,
  }));
  for (const { text } of blocks.filter(({ language }) => language === 'python')) {
    t.ok(
      programs.some((program) => program.text.includes(text)),
      'the page shows a part of a program, unchanged',
    );
  }
  const steps = blocks.filter(({ language }) => language !== 'python');
  // The other lines of the first block create the secret and start the service.
  const startPracticeApi = { language: 'sh', text: `${start!.text.split('\n')[0]}\n` };
  await reader.writeFile('callback-secret', `${secret}\n`);
  t.equal(await reader.run([startPracticeApi, ...programs, ...steps]), 2, 'the output of each program was compared');

  const body = '{"event":"ended"}';
  const signed = (by: string, atMs: number) => signWebhook([by], { body, id: () => 'id', nowMs: () => atMs }).headers;
  const now = Date.now();
  const callbacks = {
    genuine: [signed(secret, now), body],
    changed: [signed(secret, now), `${body} `],
    old: [signed(secret, now - 600_000), body],
    foreign: [signed(`whsec_${randomBytes(32).toString('base64')}`, now), body],
    unsigned: [{}, body],
  };
  const printAccepted = `import json, sys, callback
print(*[name for name, (headers, body) in json.loads(sys.argv[1]).items() if callback.is_genuine(headers, body.encode())])`;
  t.equal(await reader.python(['-c', printAccepted, JSON.stringify(callbacks)]), 'genuine\n');

  const declareBadly = 'import sluice; sluice.declare("keys", "http://127.0.0.1:9", "Idempotency-Key")';
  await t.rejects(reader.python(['-c', declareBadly]), { stderr: /key_ttl_s is required/ });

  const gateway = await startRecordingApi(t, (response) => void response.writeHead(502).end());
  const runHeld = `import sys, sluice
send = sluice.send
sluice.send = lambda method, path, body=None: send(method, path.replace("wait=10", "wait=1"), body)
sluice.declare("gateway", sys.argv[1], None)
sluice.run([{"idempotency_key": "lost"}], upstream="gateway", path="/orders")`;
  t.match(await reader.python(['-c', runHeld, gateway.url]), /^1 job needs your decision\..*PUT \/v1\/receipts/);
  t.equal(gateway.seen.length, 1, 'the loop ends on a held job, whose call is not repeated');
});
