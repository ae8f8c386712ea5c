/** Both forms of intake. The upstream is paused, so no call adds to the cost. */
import { newItems, order } from './bodies.ts';
import { declare, expectCount, postStream, toLines } from './jobs.ts';
import type { Row } from './row.ts';

const batchRow: Row = {
  name: 'intake-json',
  items: 'items of 500 bytes',
  size: 100,
  async prepare(build, size, id) {
    await declare(build, id, { paused: true });
    return async (meter) => {
      const items = newItems(size, () => order(500));
      const { counts } = await meter.measure(() => build.client.submit(id, items));
      expectCount('accepted items', counts.accepted, size);
    };
  },
};

export const intakeRows = [batchRow, streamRow('intake-ndjson', 500, 500), streamRow('intake-ndjson-50kb', 15, 50_000)];

function streamRow(name: string, usualSize: number, bytes: number): Row {
  return {
    name,
    items: `items of ${bytes} bytes`,
    size: usualSize,
    async prepare(build, size, id) {
      await declare(build, id, { paused: true });
      return async (meter) => {
        const lines = toLines(newItems(size, () => order(bytes)));
        await meter.measure(() => postStream(build, id, lines, size));
      };
    },
  };
}
