/**
 * What an event costs PostgreSQL while another session keeps a snapshot open, as `pg_dump` does, after many jobs have ended in that
 * time. The cost is the blocks that all statements touch, so other programs do not change it. The events come one by one, twice a second.
 * The figure includes the background work of that time.
 */
import { systemClock as clock } from '../../src/system/clock.ts';
import { inWords } from '../figures.ts';
import { countStatements, statementCosts } from '../statement-costs.ts';
import { type Options, type Scene, waitForCalls } from './scene.ts';

const events = 20;
const patienceMs = 900_000;

/** `--keys` is the number of records. `--jobs` is the larger number of ended jobs, and the smaller one is a tenth. */
export async function openSnapshot(scene: Scene, { keys, jobs }: Options): Promise<void> {
  const sizes = [jobs / 10, jobs];
  const kinds = { 'a plain': () => undefined, 'an ordered': (nth: number) => `record-${nth % keys}` };
  for (const [kind, keyOf] of Object.entries(kinds)) {
    const [few, many] = await measure(scene, sizes, keyOf);
    const growth = many!.blocks / few!.blocks;
    const figures = `${few!.blocks.toFixed(0)} and ${many!.blocks.toFixed(0)} blocks, ${growth.toFixed(2)}`;
    scene.check(
      growth <= 2,
      `from ${sizes.map((size) => inWords(size)).join(' to ')} jobs, ${kind} event costs at most twice as much`,
      figures,
    );
    for (const line of many!.statements) scene.note(line);
  }
}

async function measure(scene: Scene, sizes: readonly number[], keyOf: (nth: number) => string | undefined) {
  const { client, target, stop } = await scene.startFleet();
  const api = await scene.startUpstream(client, 'api');
  const snapshot = await target.database.pool.connect();
  await snapshot.query('begin isolation level repeatable read');
  await snapshot.query('set local idle_in_transaction_session_timeout = 0');
  await snapshot.query('select from sluice.queues');
  let sent = 0;
  const send = async (count: number) => {
    const items = Array.from({ length: count }, () => ({
      idempotency_key: `event-${++sent}`,
      ordering_key: keyOf(sent),
    }));
    const { batch_id } = await client.submit('api', items);
    await waitForCalls(api, sent, patienceMs);
    return batch_id;
  };
  const costs = [];
  for (const size of sizes) {
    while (sent < size) await client.waitForBatch(await send(Math.min(4_000, size - sent)), patienceMs);
    await clock.sleep(3_000);
    await countStatements(target);
    for (let event = 0; event < events; event++) {
      await send(1);
      await clock.sleep(500);
    }
    const all = (await statementCosts(target)).toSorted((a, b) => b.buffers - a.buffers);
    costs.push({
      blocks: all.reduce((sum, { buffers }) => sum + buffers, 0) / events,
      statements: all.slice(0, 6).map(({ buffers, text }) => `${(buffers / events).toFixed(0)} blocks: ${text}`),
    });
  }
  snapshot.release(true);
  await stop();
  return costs;
}
