/** The examples of the README, docs/reference/cli.md, docs/reference/client.md and the guides to other languages, live calls and packs work in this order on one service. */
import t from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { fences, readDocument, section } from '../../support/documents.ts';
import { startService } from '../../support/service.ts';
import { WalkThrough } from '../../support/walk-through.ts';

t.test('the examples', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const reader = await WalkThrough.start(t, await startService(t, { databaseUrl: connectionString }));
  // This comes first, because it shows the start of the feed.
  const declare = `node dist/simulator/main.js '{ "port": 4000 }'
curl -X PUT http://127.0.0.1:3000/admin/upstreams/practice -H 'Content-Type: application/json' \\
  -d '{ "base_url": "http://127.0.0.1:4000", "idempotency_header": "Idempotency-Key", "key_ttl_s": 86400, "allow_private_addresses": true }'`;
  const plainHttp = fences(section(readDocument('docs/guides/other-languages.md'), '## Use plain HTTP'));
  t.equal(await reader.run([{ language: 'sh', text: declare }, ...plainHttp]), 2, 'plain HTTP');
  for (const [path, heading] of [
    ['README.md', '## Example: from a file of calls to their responses'],
    ['docs/reference/cli.md', '## Submit a file'],
    ['docs/reference/client.md', '## Example'],
    ['docs/guides/live-calls.md', '## Try it'],
  ] as const) {
    t.ok((await reader.run(fences(section(readDocument(path), heading)))) > 0, path);
  }
  const packs = readDocument('docs/reference/packs.md');
  const steps = ['## Declare the endpoint', '## Submit one element in each item'];
  t.equal(await reader.run(steps.flatMap((heading) => fences(section(packs, heading)))), 2);
});
