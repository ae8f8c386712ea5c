/** Updates with ordering keys and `supersede` go in packs through an outage. The API's log must end with each newest value. */
import t from 'tap';
import { addBulkApi, itemOf } from '../../support/bulk-api.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { seed } from '../../support/seed.ts';
import { Stage } from '../../support/stage.ts';
import { thisFile } from '../../support/this-file.ts';

const ids = Array.from({ length: 1_000 }, (_, at) => `record-${at}`);
const { client, replicas } = await new Stage(thisFile, await createTestDatabase(thisFile)).scaleTo(2);

for (const hasKeys of [true, false]) {
  t.test(
    `${hasKeys ? 'with' : 'without'} keys, 1,000 records end with their newest values (seed ${seed})`,
    async (t) => {
      const name = hasKeys ? 'keys' : 'plain';
      const api = await addBulkApi(t, client, {
        name,
        hasKeys,
        seed,
        maxItems: 50,
        faults: { cut: 0.1, failedLate: 0.05 },
        omitted: 0.1,
        locked: 0.01,
        definition: { retry: { max_attempts: 30, base_ms: 50, cap_ms: 200 }, outage: { failures: 5, within_s: 30 } },
      });
      await client.putRateLimit(name, { limit: 40, per: 1, upstreams: [name] });

      const newest = new Map();
      const batches = [];
      const update = async (value, some) => {
        const items = some.map((id) => ({
          ...itemOf({ id, value }),
          idempotency_key: `${name}-${id}-${value}`,
          ordering_key: `${name}-${id}`,
          supersede: true,
        }));
        batches.push((await replicas[value % 2].client.submit(name, items)).batch_id);
        for (const id of some) newest.set(id, value);
      };
      const allBut = (nth) => ids.filter((_, at) => at % 4 !== nth);

      // The outage begins amid the first values. Its first calls are applied, and their responses are lost.
      api.script({ skip: 6, times: 3, answer: { reset: 'after_effect' } }, { skip: 9, answer: { status: 503 } });
      await update(1, ids);
      await update(2, allBut(0));
      const isDown = async () => (await client.admin.rateWindow(name)).condition.state === 'outage';
      await eventually('Sluice sees the outage', isDown);
      await update(3, allBut(1));
      api.unscript();
      const known = api.log.requests.length;
      await api.waitFor(({ requests }) => requests.slice(known).some(({ applied }) => applied?.length > 1), hangMs);
      await update(
        4,
        ids.filter((_, at) => at % 3 === 0),
      );
      for (const id of batches) await client.waitForBatch(id, hangMs);

      const values = new Map();
      const overwritten = [];
      for (const { id, value } of api.log.requests.flatMap(({ applied }) => applied ?? [])) {
        if (value < values.get(id)) overwritten.push(id);
        values.set(id, value);
      }
      t.strictSame(
        ids.filter((id) => values.get(id) !== newest.get(id)),
        [],
        'the API has each newest value',
      );
      t.strictSame(overwritten, [], 'no older value came after a newer one');
      const calls = api.log.requests.length;
      t.ok(calls < ids.length / 2, `${calls} calls`);
    },
  );
}
