import t from 'tap';
import {
  age,
  counted,
  duration,
  indentJson,
  percent,
  shortCount,
  splitAtTimes,
  timeOfDay,
} from '../../../../src/clients/dashboard/format.ts';

t.test('times and figures read well at every size', async (t) => {
  const seconds = 1000;
  const hours = 3600 * seconds;
  const cases: ReadonlyArray<readonly [shown: string, expected: string]> = [
    [duration(-5), '0 ms'],
    [duration(999), '999 ms'],
    [duration(1000), '1 s'],
    [duration(1250), '1.3 s'],
    [duration(9999), '10 s'],
    [duration(59.6 * seconds), '1 min'],
    [duration(245 * seconds), '4 min 5 s'],
    [duration(3.5 * hours), '3 h 30 min'],
    [duration(24 * hours), '1 d'],
    [duration(52 * hours), '2 d 4 h'],
    [age(59.9 * seconds), '59 s'],
    [age(25 * hours), '1 d'],
    [percent(0.9999), '99 %'],
    [counted(1, 'job'), '1 job'],
    [counted(1_234, 'job'), '1,234 jobs'],
    [shortCount(99_999), '99,999'],
    [shortCount(1_249_000), '1.2M'],
  ];
  for (const [shown, expected] of cases) t.equal(shown.replaceAll('\u00a0', ' '), expected);
});

t.test('a time is local, and shows its day unless that is today', async (t) => {
  const local = (day: number, ...time: number[]) => new Date(2026, 11, day, ...time);
  const now = local(17, 23, 59).getTime();
  t.equal(timeOfDay(local(17, 0, 0, 9).toISOString(), now), '00:00:09');
  t.equal(timeOfDay(local(17, 0, 0, 9).toISOString(), now, false), '00:00');
  t.equal(timeOfDay(local(18, 0, 5).toISOString(), now), '18 Dec, 00:05');
});

t.test('the times in a sentence of the service are found', async (t) => {
  const split = (text: string) => splitAtTimes(text, Date.parse('2026-12-17T23:50:00Z'));
  t.strictSame(split('until 23:55 UTC (429).'), ['until ', { at: '2026-12-17T23:55Z' }, ' (429).']);
  t.strictSame(split('until 2026-12-18 00:05 UTC.'), ['until ', { at: '2026-12-18T00:05Z' }, '.']);
  t.strictSame(split('at 2026-12-18T00:05:00.000Z'), ['at ', { at: '2026-12-18T00:05:00.000Z' }, '']);
  t.strictSame(split('99:99 UTC, 12:30'), ['', '99:99 UTC', ', 12:30']);
});

t.test('indented JSON keeps its digits and its strings', async (t) => {
  const value = { a: [1, {}, []], 'b": ': ' {x}, \\' };
  t.equal(indentJson(JSON.stringify(value, null, 1)), JSON.stringify(value, null, 2));
  t.equal(indentJson('{"id":1234567890123456789}'), '{\n  "id": 1234567890123456789\n}');
  t.equal(indentJson('no, {json'), 'no, {json');
});
