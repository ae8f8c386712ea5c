/** Which run wrote a result that has no record. */
import t from 'tap';
import type { MatchedJob } from '../../../../../src/clients/spreadsheet/result/matched-jobs.ts';
import { originOf } from '../../../../../src/clients/spreadsheet/result/result-origin.ts';

t.test('a call whose cell has slashes belongs to a path with {column:path}', async (t) => {
  const sent = { method: 'POST', upstream: 'api', partition_key: null, state: 'succeeded', response: { status: 201 } };
  const matched = {
    job: { ...sent, path: '/repos/acme/shop/issues' },
    row: { number: 2, cells: ['acme/shop', 'Broken cart', 'succeeded', '201', ''] },
    request: new Set(),
    hasSizeOfTable: true,
  } as unknown as MatchedJob;
  const columns = { start: 2, groups: 1, added: [], unnamed: [], all: [2, 3, 4], hasStates: true };
  const originFor = async (path: string) =>
    (await originOf([matched], columns, { ...sent, partitionKey: undefined, path }, async () => false)).origin;
  t.equal(await originFor('/repos/{repo:path}/issues'), 'same');
  t.equal(await originFor('/repos/{repo:path}/labels'), 'other');
});
