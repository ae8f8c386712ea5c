/** Sends a table with the code of the dashboard's worker, without a browser. */
import type { Settings } from '../../../src/clients/dashboard/run/tasks.ts';
import { preview } from '../../../src/clients/dashboard/run/worker/preview.ts';
import { send } from '../../../src/clients/dashboard/run/worker/send.ts';
import type { SluiceClient } from '../../../src/clients/library/index.ts';
import { FileError } from '../../../src/system/text-file/file-error.ts';

const texts = 'upstream path body empty add headers account delimiter sheet encoding headerRow decimal first';
const answers = 'undone rows columns spelling emptyQuery sameUrl nulls mergedCells orderingKey';
const emptyForm = Object.fromEntries(`${texts} ${answers}`.split(' ').map((name) => [name, '']));
const defaults = { method: 'POST', keyColumn: [], mergeEqual: false, updates: false, replace: false };

/** The visitor accepts each objection. Returns what was sent, or the error that has refused the table. */
export async function uploadHere(client: SluiceClient, file: File, filled: Partial<Settings>) {
  const settings = { ...emptyForm, ...defaults, ...filled } as Settings;
  const context = { client, signal: new AbortController().signal, step() {} };
  try {
    const { plannedCalls } = await preview({ file, settings }, context);
    return await send({ file, settings, plannedCalls }, context);
  } catch (error) {
    if (error instanceof FileError) return error;
    throw error;
  }
}
