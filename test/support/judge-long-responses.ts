/** A program that judges long responses of several shapes, so that a test can limit its heap. It prints the verdicts. */
import { unmetExpectation } from '../../src/engine/decisions/outcome/expectation.ts';
import { hasSearchFailed } from '../../src/engine/decisions/outcome/lookups/failed-search.ts';
import { hasFurtherPage } from '../../src/engine/decisions/outcome/lookups/further-page.ts';
import { answerOf, judge, rows } from './long-responses.ts';

const room = 4 * 1_048_576 - 100;
const list = (element: string) => `[${`${element},`.repeat(room / (element.length + 1) - 1)}${element}]`;
const nested = (start: string, end: string) => {
  const levels = Math.floor(room / (start.length + end.length));
  return `${start.repeat(levels)}0${end.repeat(levels)}`;
};
const onCode = { rules: [{ body: { '/code': 7 }, then: 'fail' }] } as const;

async function verdicts(count: number, text: string, fields: object, type?: string): Promise<string> {
  const judged = await Promise.all(Array.from({ length: count }, () => judge(answerOf(text, type), fields)));
  return [...new Set(judged.map(({ outcome, response }) => (response?.suspect ? 'suspect' : outcome)))].join();
}

const cases: Record<string, () => unknown> = {
  rows: () => verdicts(10, `{"code":7,"rows":${rows}}`, onCode),
  texts: () => verdicts(26, `€${'x'.repeat(room)}busy`, { rules: [{ contains: 'busy', then: 'fail' }] }),
  deep: () => verdicts(2, `{"code":7,"rows":${nested('[', ']')}}`, onCode),
  wide: () => verdicts(3, list('{}'), { rules: [{ body: { '/*/id': { empty: true } }, then: 'fail' }] }),
  sparse: () => verdicts(2, `{"code":7,"rows":${list('{"34":0}')}}`, onCode),
  nested: () => verdicts(2, `{"code":7,"rows":${nested('{"34":', '}')}}`, onCode),
  long: () =>
    verdicts(1, `[${Array(4).fill(list('{}'))},[{"id":7}]]`, { rules: [{ body: { '/*/*/id': 7 }, then: 'fail' }] }),
  errors: () => verdicts(1, `{"errors":${list('1')}}`, {}),
  lines: () => verdicts(2, `data: {"code":7}\n\n{${'\n1'.repeat(room / 2)}`, onCode, 'text/event-stream'),
  expected: () =>
    unmetExpectation(
      answerOf(`{"id":"","rows":[${Array(4).fill(list('{}'))}]}`),
      { pointers: ['/id'], ownRules: 0 },
      null,
    ),
  page: () => hasFurtherPage(answerOf(`{"next":"b","counts":${list('1')}}`)),
  search: () => hasSearchFailed(answerOf(`{"errors":${list('1')}}`), []),
};
console.log(String(await cases[process.argv[2]!]!()));
