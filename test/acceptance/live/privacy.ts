/** After live calls with every kind of response, no table and no line of the log has a body. */

import { isDeepStrictEqual } from 'node:util';
import { TestClient } from '../../support/client.ts';
import { makePrivateCalls, privateStatuses, privateText, tablesWithPrivateText } from '../../support/private-calls.ts';
import type { Scene } from '../scene.ts';

export async function privacy(scene: Scene): Promise<void> {
  const { stage } = scene;
  const target = await stage.createEmptyDatabase('privacy');
  const log: string[] = [];
  const service = await stage.startService(target, { env: { LOG_LEVEL: 'debug' }, onLine: (line) => log.push(line) });
  const statuses = await makePrivateCalls(scene, new TestClient(service.url), 'unused');
  await service.stop();
  scene.check(
    isDeepStrictEqual(statuses, privateStatuses),
    "callers get the API's responses",
    JSON.stringify(statuses),
  );
  const tables = await tablesWithPrivateText(target.database);
  scene.check(tables.length === 0, 'no table has a body', tables.join(', ') || 'none');
  const lines = log.filter((line) => line.includes(privateText));
  scene.check(lines.length === 0, 'no line of the log has a body', lines[0] ?? `0 of ${log.length} lines`);
}
