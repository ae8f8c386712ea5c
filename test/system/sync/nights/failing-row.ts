/** A night at an upstream that retries for an hour. A row's update keeps failing, and a person corrects the row meanwhile. */
import assert from 'node:assert/strict';
import { hangMs } from '../../../support/eventually.ts';
import { overlongTitle } from './catalog.ts';
import type { Correction } from './draw.ts';
import type { Site } from './site.ts';

/** For a site whose last run has ended with exit code 0. */
export async function correctFailingRow(site: Site, { retryMs, row }: Correction): Promise<void> {
  const { catalog, rows, setting, story } = site;
  // Without a list, the sync has not noticed a person's deletion.
  const [sku, formerTitle] = [...rows].find(([each]) => catalog.search(each).length > 0) ?? [];
  if (sku === undefined) return;
  story.note('--- an update keeps failing');
  await site.defineUpstream({ for_s: 3_600, base_ms: retryMs, cap_ms: retryMs });
  rows.set(sku, overlongTitle);
  await runUntilMessage(site, /too long/);
  if (row === 'goes' && setting.deletes && rows.size > 1) rows.delete(sku);
  else rows.set(sku, row === 'gets its former title' ? formerTitle! : 'shortened');
  story.tell('a person corrects a row while its update fails', `${sku} ${rows.get(sku) ?? 'goes'}`);
  const { exit_code } = await site.run(['--max-wait', `${hangMs / 1_000}s`]);
  assert.equal(exit_code, 0, 'The corrected row waits for the retries of its old value.');
}

/** On a busy machine, a short wait can end before the API has answered. */
async function runUntilMessage(site: Site, expected: RegExp): Promise<void> {
  for (let waitS = 1; waitS * 1_000 < hangMs; waitS *= 2) {
    const { troubles = [] } = await site.run(['--max-wait', `${waitS}s`]);
    if (troubles.some(({ message }) => expected.test(message ?? ''))) return;
  }
  assert.fail("No run shows the API's message for the failing update.");
}
