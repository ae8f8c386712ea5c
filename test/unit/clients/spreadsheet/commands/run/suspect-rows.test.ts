import t from 'tap';
import { suspectRows } from '../../../../../../src/clients/spreadsheet/commands/run/suspect-rows.ts';

t.test('suspect elements of packs are found, although their rule has no status', async (t) => {
  const answers = [
    { body: { success: true }, suspect: null },
    { body: { success: false }, suspect: { pointer: '/success' } },
    { body: { ok: false }, suspect: { pointer: '/ok' } },
    { body: { success: false }, suspect: { pointer: '/success' } },
  ].map((answer, index) => ({ ...answer, index, status: 200 }));
  const run = { client: { answers: () => answers }, calls: { unit: 'row', numberOf: (index: number) => index + 2 } };
  const groups = ['/success', '/ok'].map((pointer) => ({
    pointer,
    status: 200,
    rule: { body: { [pointer]: false }, then: 'fail' },
    rules_at: '/packs/0/results/0/rules',
  }));
  t.same(await suspectRows(run as never, 'batch', groups as never), ['In rows 3, 5', 'In row 4']);
});
