/** What the application does: it declares its API and submits events, through the real use cases. */
import type { Database } from '../../../../src/db/database.ts';
import { putAccount } from '../../../../src/features/accounts/manage-accounts.ts';
import { putDefinition } from '../../../../src/features/definitions/manage-definitions.ts';
import { readSubmission } from '../../../../src/features/submit/read-submission.ts';
import { insertBatch } from '../../../../src/features/submit/store/insert-batch.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { definitionDependencies } from '../../../support/definitions.ts';
import { vault } from '../service/world.ts';
import { originOf, tokenUrl } from './api.ts';
import type { QuietScenario } from './scenario.ts';

const oauth = { type: 'oauth2_client_credentials', token_url: tokenUrl, client_id: 'shop', client_secret: 'simulated' };

export async function declare(database: Database, scenario: QuietScenario): Promise<void> {
  const { definition, limit, fifo = false, hasHostPerAccount, tokenLifeS, events } = scenario;
  const deps = { ...definitionDependencies(database), vault, clock: { ...systemClock, sleep: async () => {} } };
  await putDefinition(deps, 'upstreams', 'api', {
    base_url: 'https://api.example.test',
    ...(tokenLifeS !== undefined && { credentials: oauth }),
    ...definition,
  });
  await putDefinition(deps, 'queues', 'default', fifo ? { ordering: 'fifo' } : {});
  if (limit !== undefined) await putDefinition(deps, 'rate_limits', 'quota', { ...limit, upstreams: ['api'] });
  for (const account of hasHostPerAccount ? new Set(events.map((event) => event.account!)) : []) {
    await putAccount(deps, { upstream: 'api', partitionKey: `shop-${account}` }, { base_url: originOf(account) });
  }
}

/** Submits one batch. @param indexes of its events */
export async function submit(database: Database, { events }: QuietScenario, indexes: readonly number[]): Promise<void> {
  const items = indexes.map((event) => {
    const { account, record, supersede } = events[event]!;
    return {
      idempotency_key: String(event),
      partition_key: account === undefined ? undefined : `shop-${account}`,
      ordering_key: record,
      supersede,
      ...(supersede ? { method: 'PUT', path: `/orders/${record}` } : { method: 'POST', path: '/orders' }),
      body: { event },
    };
  });
  const { submission } = readSubmission(JSON.stringify({ defaults: { upstream: 'api' }, items }));
  const batch = await insertBatch(database, { ...submission, tenant: 'default', requestKey: null });
  const refused = batch!.items.find(({ verdict }) => verdict !== 'accepted');
  if (refused !== undefined) throw new Error(`an item was not accepted: ${JSON.stringify(refused)}`);
}
