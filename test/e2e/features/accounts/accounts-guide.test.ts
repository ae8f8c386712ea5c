/** Runs the config file and the commands of docs/guides/accounts.md. A mock on loopback stands for the shop. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { SluiceClient } from '../../../../src/clients/library/index.ts';
import { waitFor } from '../../../support/client.ts';
import { adminKey, useComposedService } from '../../../support/composed-service.ts';
import { expectError } from '../../../support/log.ts';
import { containing, strictly } from '../../../support/patterns.ts';
import { json, startRecordingApi } from '../../../support/recording-api.ts';
import { curlRequest, shellCommands } from '../../../support/shell-commands.ts';
import { differences, parseShown } from '../../../support/shown-answer.ts';

const guide = readFileSync(new URL('../../../../docs/guides/accounts.md', import.meta.url), 'utf8');

t.test(
  'an application adds a shop, replaces its token, erases a buyer and removes the shop, with its own key',
  async (t) => {
    expectError(t, /their lane stops/);
    const shop = await startRecordingApi(t, (response, { headers }) =>
      response.writeHead(headers.authorization === 'Bearer second-token' ? 200 : 401, json).end('{}'),
    );
    const local = guide.replaceAll(/https:\/\/[\w.*-]*shops\.example\.com/g, shop.url);
    const blocks = (kind: string) =>
      [...local.matchAll(new RegExp(`\`\`\`${kind}\n(.*?)\`\`\``, 'gs'))].map(([, text]) => text!);
    const file = blocks('yaml')[0]!.replace('    accounts:', '    allow_private_addresses: true\n    accounts:');
    const folder = mkdtempSync(join(tmpdir(), 'sluice-guide-'));
    t.teardown(() => rmSync(folder, { recursive: true }));
    writeFileSync(join(folder, 'sluice.yaml'), file);
    const env = {
      SLUICE_CONFIG: join(folder, 'sluice.yaml'),
      SLUICE_ENCRYPTION_KEYS: Buffer.alloc(32, 1).toString('base64'),
    };
    const { url, client } = await useComposedService(t, {}, env, { fresh: true });
    const variables = new Map([['SLUICE_ADMIN_KEY', adminKey]]);
    const commands = blocks('sh')
      .filter((block) => block.startsWith('curl'))
      .flatMap(shellCommands);
    const run = async (at: number) => {
      const { words, comment } = commands[at]!;
      const request = curlRequest(
        words.map((word) => word(variables)),
        new Map(),
      );
      const response = await fetch(request.url.replace('http://127.0.0.1:3000', url), request);
      const text = await response.text();
      if (String(response.status) !== comment) throw new Error(`command ${at} got ${response.status} ${text}`);
      return JSON.parse(text || 'null');
    };
    t.equal(commands.length, 9);
    const { key } = await run(0);
    variables.clear();
    variables.set('KEY', key);
    const sluice = new SluiceClient({ baseUrl: url, apiKey: key });
    const receipt = await fetch(`${url}/v1/receipts?key=unknown`, {
      method: 'PUT',
      headers: { authorization: `Bearer ${key}`, 'Sluice-Tenant': 'shop-app' },
    });
    t.equal(receipt.status, 404, 'the key may send receipts');

    t.match(await run(1), strictly({ tenant: 'shop-app', written_by: 'application' }));
    const { batch_id, items } = await run(2);
    const troubled = await waitFor(
      () => run(4),
      (page) => page.items.length > 0,
      60_000,
    );
    t.strictSame(differences(parseShown(blocks('json')[0]!), troubled, new Map()), []);
    t.match(
      JSON.stringify(await sluice.explainJob(items[0].job_id)),
      containing('PATCH /v1/upstreams/shops/accounts/shop-1'),
    );
    await t.rejects(sluice.accounts.delete('shops', 'shop-1'), { status: 409 });
    const listed = await fetch(`${url}/v1/jobs?upstream=shops&partition_key=shop-1`, {
      headers: { authorization: `Bearer ${key}` },
    });
    t.match(await listed.json(), strictly({ items: [{ job_id: items[0].job_id }] }));
    await run(5);
    await sluice.waitForEnd(batch_id);
    t.match(await sluice.getJob(items[0].job_id), strictly({ state: 'succeeded' }));
    t.match(shop.seen.at(-1), strictly({ url: '/api/orders', body: /buyer@example/ }));
    t.strictSame((await run(4)).items, []);
    t.match((await run(3)).items, strictly([{ partition_key: 'shop-1', state: 'succeeded' }]));

    const filter = { upstream: 'shops', partition_key: 'shop-1' };
    const other = await sluice.submitBatch({
      items: [{ ...filter, idempotency_key: 'other', path: '/orders', metadata: { buyer: 18 } }],
    });
    await sluice.waitForEnd(other.batch_id);
    const stored = async ({ job_id }: { job_id: string }) => JSON.stringify(await sluice.getJob(job_id));
    t.equal((await sluice.eraseJobs({ ...filter, metadata: { buyer: 18 } })).changed, 1);
    t.match(await stored(items[0]), /buyer@example/, 'the order of another buyer keeps its request');

    await client.admin.upstreams.pause('shops');
    const waiting = { upstream: 'shops', partition_key: 'shop-1', idempotency_key: 'late', path: '/orders' };
    await sluice.submitBatch({ items: [waiting] });
    await t.rejects(run(7), /got 409/);
    t.strictSame(differences(parseShown(blocks('json')[1]!), await run(6), new Map()), []);
    await run(7);
    await t.rejects(run(7), /got 404/);
    t.match(await run(8), strictly({ changed: 2, skipped: 0, next_cursor: null }));
    t.notMatch(await stored(items[0]), /buyer/);
    await t.rejects(sluice.accounts.get('shops', 'shop-1'), { status: 404 });
  },
);
