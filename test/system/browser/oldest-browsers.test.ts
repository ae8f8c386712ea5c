/** The page and its worker in a Chromium that lacks what the oldest browsers of docs/guides/dashboard.md lack. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { eventually } from '../../support/eventually.ts';
import { read, textRow, workbook } from '../../support/table-samples.ts';
import { useOperator } from './operator.ts';

/** By MDN's browser-compat-data, Chrome 123, Firefox 124 or Safari 17.5 lacks each of these. */
const removeNewerApis = `for (const [owner, names] of [
  [ReadableStream.prototype, [Symbol.asyncIterator, 'values']],
  [ReadableStream, ['from']],
  [Iterator.prototype, 'drop every filter find flatMap forEach map reduce some take toArray'.split(' ')],
  [Set.prototype, 'difference intersection isDisjointFrom isSubsetOf isSupersetOf symmetricDifference union'.split(' ')],
  [Map.prototype, ['getOrInsert', 'getOrInsertComputed']],
  [Uint8Array.prototype, ['toHex', 'toBase64']],
  [Uint8Array, ['fromHex', 'fromBase64']],
  [Blob.prototype, ['bytes']],
  [Response.prototype, ['bytes']],
  [JSON, ['rawJSON', 'isRawJSON']],
  [Promise, ['try']],
  [RegExp, ['escape']],
  [Error, ['isError']],
  [URL, ['parse']],
  [globalThis, ['Iterator', 'Temporal']],
]) for (const name of names) delete owner[name];
`;

t.test('a table is sent and downloaded without newer web APIs', async (t) => {
  const { url, client, api, page, button, field, errors } = await useOperator(t);
  await client.putUpstream('crm', api.url);
  await page.addInitScript(removeNewerApis);
  await page.context().route('**/table-worker.js', async (route) => {
    const response = await route.fetch();
    await route.fulfill({ response, body: removeNewerApis + (await response.text()) });
  });
  const files = {
    'people.csv': Buffer.from('id,name\n1,Ada\n'),
    'people.xlsx': Buffer.from(await workbook({ People: textRow('id', 'name') + textRow('2', 'Bob') })),
  };
  for (const [name, buffer] of Object.entries(files)) {
    await page.goto(`${url}/#/run?upstream=crm`);
    await page.getByLabel(/Choose (a|another) file/).setInputFiles({ name, buffer, mimeType: 'text/plain' });
    await field('Path').fill('/people');
    await button('Preview the calls').click();
    await field('id (unique in this file)').check();
    await button('Preview the calls').click();
    await button('Send 1 call').click();
    // The client repeats an upload for minutes if it cannot read the response.
    const uploads = async () => (await page.requests()).filter((each) => each.url().endsWith(`name=${name}`)).length;
    const follow = page.getByRole('link', { name: 'Follow the batch' });
    await eventually('the end of the upload', async () => (await follow.isVisible()) || (await uploads()) > 1);
    if (!t.equal(await uploads(), 1, `${name} is sent once`)) return;
    await follow.click();
    await page.getByText('1 of 1 job').waitFor();
    const [file] = await Promise.all([page.waitForEvent('download'), button('Download the table').click()]);
    const states = (await read(readFileSync(await file.path()))).map((cells) => cells[2]);
    t.strictSame(states, ['state', 'succeeded'], `${name} comes back`);
  }
  t.strictSame(errors, []);
});
