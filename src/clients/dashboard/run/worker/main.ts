/** The worker that reads and writes tables for the dashboard, with the code of the command line. It does one task. */

import { FileError } from '../../../../system/text-file/file-error.ts';
import { SluiceClient, SluiceError } from '../../../library/index.ts';
import { readExport } from '../../held/read-export.ts';
import { problemText } from '../../problem-text.ts';
import type { Order, Report } from '../tasks.ts';
import { download } from './download.ts';
import { tableOptions } from './options.ts';
import { glance, preview } from './preview.ts';
import { send } from './send.ts';
import { type Context, stepsTo } from './steps.ts';
import { fetchWithUploads } from './upload-fetch.ts';

const records = ({ file, settings }: Order<'records'>['input']) =>
  readExport(file, { ...tableOptions(settings), fileName: file.name });
const tasks = { records, glance, preview, send, download };
const report = (message: Report) => postMessage(message);

addEventListener('message', async ({ data: { name, input, ...service } }: MessageEvent<Order>) => {
  const step = stepsTo((step) => report({ step }));
  const fetch = fetchWithUploads((share) => (share < 1 ? step('Uploading the rows', share) : step('Storing the rows')));
  // The page ends the worker instead of aborting its calls.
  const { signal } = new AbortController();
  const context: Context = { client: new SluiceClient({ ...service, fetch }), step, signal };
  try {
    report({ result: await tasks[name](input as never, context) });
  } catch (error) {
    const isUnreadable = ['NotReadableError', 'NotFoundError'].includes((error as Error).name);
    const failure = isUnreadable ? 'The file has changed or is gone. Choose it again.' : problemText(error as Error);
    const sentences = error instanceof FileError ? error.sentences : undefined;
    report({ failure, sentences, ...(error instanceof SluiceError && { status: error.status }) });
  }
});
