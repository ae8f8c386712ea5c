/** `sluice jobs`, as an operator uses it for an application's tenant. */
import t from 'tap';
import { SluiceClient } from '../../../../src/clients/library/index.ts';
import { adminKey, useComposedService } from '../../../support/composed-service.ts';
import { strictly } from '../../../support/patterns.ts';
import { startNode } from '../../../support/program.ts';
import { programFile } from '../../../support/quick-program.ts';
import { useUpstream } from '../../../support/upstream.ts';

const asTerminal = '--import=data:text/javascript,process.stdin.isTTY=true';

t.test('an operator acts on the jobs of one shop', async (t) => {
  t.setTimeout(300_000);
  const { url, client } = await useComposedService(t);
  await client.putUpstream('shops', (await useUpstream(t)).url, { tenants: ['acme'], paused: true });
  const { key } = await client.admin.apiKeys.create({ name: 'app', tenant: 'acme', scopes: ['submit', 'read'] });
  const app = new SluiceClient({ baseUrl: url, apiKey: key });
  const { items } = await app.submitBatch({
    defaults: { upstream: 'shops', path: '/orders' },
    items: ['north', 'north', 'south'].map((partition_key, buyer) => ({
      idempotency_key: `order-${buyer}`,
      partition_key,
      metadata: { buyer },
    })),
  });
  const states = async () => {
    const jobs = await Promise.all(items.map(({ job_id }) => app.getJob(job_id!)));
    return jobs.map((job) => (job.erased_at ? 'erased' : job.state));
  };
  const sluice = (line: string, typed?: string) => {
    const args = [...(typed === undefined ? [] : [asTerminal]), programFile(), ...line.split(' ')];
    const { child, ended } = startNode(t, args, { env: { SLUICE_URL: url, SLUICE_API_KEY: adminKey } });
    if (typed !== undefined) child.stdin!.write(`${typed}\n`);
    return ended;
  };
  const north = '--tenant acme --partition-key north';

  await t.test('a missing, empty or repeated filter changes nothing', async (t) => {
    for (const [line, stderr] of [
      ['cancel --tenant acme', /at least one filter/],
      ['cancel --tenant acme --upstream shops --partition-key=', /must not be empty/],
      [`cancel ${north} --queue --dry-run`, /value is missing/],
      [`cancel ${north} --partition-key south`, /only once/],
      [`retry ${north}`, /needs --state/],
      [`erase ${north}`, /--yes/],
      [`erase ${north} --state running --yes`, /filter by a key/],
    ] as const)
      t.match(await sluice(`jobs ${line}`), strictly({ code: 2, stderr }), line);
    t.strictSame(await states(), ['ready', 'ready', 'ready']);
  });

  await t.test('a command that finds no job names --tenant', async (t) => {
    t.match(await sluice('explain order-0'), strictly({ code: 4, stderr: /tenant default.*--tenant/ }));
    t.match(await sluice('jobs cancel --upstream shops'), strictly({ code: 0, stderr: /--tenant/ }));
  });

  await t.test('a dry run counts, and a retry of cancelled jobs skips a dismissed job', async (t) => {
    t.equal((await sluice(`jobs cancel ${north} --dry-run`)).stdout, '2 jobs to cancel: 2 ready\n');
    t.match(await sluice(`jobs cancel ${north}`), strictly({ code: 0, stdout: '2 jobs cancelled: 2 ready\n' }));
    t.equal((await sluice(`jobs dismiss ${north} --metadata {"buyer":0}`)).stdout, '1 job dismissed: 1 cancelled\n');
    t.match(
      await sluice(`jobs retry ${north} --state cancelled`),
      strictly({ code: 1, stdout: /^1 job retried.*\nSkipped: 1/ }),
    );
    t.strictSame(await states(), ['cancelled', 'ready', 'ready']);
  });

  await t.test('an erasure needs the typed word or --yes', async (t) => {
    t.match(await sluice(`jobs erase ${north}`, 'no'), strictly({ code: 1, stderr: /2 jobs of the tenant acme/ }));
    t.equal((await sluice(`jobs erase ${north} --metadata {"buyer":1}`, 'erase')).code, 0);
    t.strictSame(await states(), ['cancelled', 'erased', 'ready']);
    t.equal((await sluice(`jobs erase ${north} --yes`)).code, 0);
    t.strictSame(await states(), ['erased', 'erased', 'ready']);
    t.match((await sluice('explain order-0 --tenant acme')).stdout, /^erased at /m);
  });
});
