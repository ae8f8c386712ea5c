/** Responses that are not JSON: `contains`, and pages in place of JSON. */
import t from 'tap';
import { maxParsedBytes } from '../../../../../../src/engine/decisions/outcome/answers/answer-json.ts';
import { findRuling } from '../../../../../../src/engine/decisions/outcome/rules.ts';
import { findSuspect } from '../../../../../../src/engine/decisions/outcome/suspects/suspect.ts';
import { ruleSchema } from '../../../../../../src/engine/model/definitions/rule.ts';
import type { UpstreamAnswer } from '../../../../../../src/engine/model/jobs/outcome.ts';

const answer = (body: string | Buffer, type = 'text/html; charset=utf-8', more: object = {}) =>
  ({ status: 200, headers: { 'content-type': type }, body: Buffer.from(body), ...more }) as UpstreamAnswer;
const html = (title: string) => `<!-- 1 -->\n<!DOCTYPE html><html><head><title>${title}</title></head></html>`;
const has = (contains: string, given: UpstreamAnswer) => findRuling([{ contains, then: 'fail' }], given) !== null;

t.test('contains reads the whole body in its declared charset, whatever is stored', async (t) => {
  t.ok(has('für €', answer(Buffer.from('f\xfcr \x80', 'latin1'), 'text/plain; charset=windows-1252')));
  t.ok(has('busy', answer(Buffer.from('\ufeffbusy', 'utf16le'))));
  t.notOk(has('Busy', answer('busy')));
  const after = (bytes: number) =>
    answer('', 'text/plain', { uncut: Buffer.from(`${' '.repeat(bytes)}busy and more`) });
  t.same([has('busy', after(maxParsedBytes - 4)), has('busy', after(maxParsedBytes))], [true, true]);
  t.notOk(ruleSchema.safeParse({ contains: '', then: 'fail' }).success);
});

t.test('only a page that announces downtime gets a rule that repeats calls', async (t) => {
  for (const [then, titles] of Object.entries({
    unavailable: ['Down for maintenance', 'Maintenance', 'Shop &ndash; Under\n maintenance', '503 Service Unavailable'],
    hold: [
      'The page is temporarily unavailable',
      '502 Bad Gateway: service unavailable',
      'Scheduled maintenance created',
      'Maintenance of boiler 7',
      'Sign in',
    ],
  })) {
    for (const title of titles) {
      const rule = findSuspect(answer(html(title)))?.pageRule;
      t.equal(findRuling([ruleSchema.parse(rule)], answer(html(title)))?.meaning, then, title);
      t.equal(findRuling([rule!], answer(JSON.stringify({ id: 1, text: html(title) }), 'application/json')), null);
    }
  }
  t.equal(findSuspect(answer(html('Down for maintenance'), 'application/json'))?.pageRule?.then, 'hold');
  const until = (time: string) => findSuspect(answer(html(`Down for maintenance until ${time}`)))!.pageRule;
  t.strictSame(until('10:00'), until('11:30'), 'a time makes no group of its own');
});

t.test('another page is suspect only if it is a whole document, and the call asked only for JSON', async (t) => {
  const page = answer(html('Welcome'));
  for (const accept of ['application/json', 'application/vnd.api+json; v=2, application/json, */*;q=0'])
    t.has(findSuspect(page, accept), { pointer: '', message: 'Welcome', pageRule: { then: 'hold' } }, accept);
  for (const accept of [undefined, '', '*/*', 'application/json, text/html']) t.equal(findSuspect(page, accept), null);
  t.equal(findSuspect(answer('<p><title>Sign in</title></p>'), 'application/json'), null);
  t.equal(findSuspect({ ...page, status: 302 }, 'application/json'), null);
});

t.test('no proposed rule repeats a call whose JSON shows results', async (t) => {
  const json = (body: object) => answer(JSON.stringify(body), 'application/json');
  const errors = [{ message: 'Rate limit exceeded' }];
  for (const body of [
    { id: 'order-1', error: 'Rate limit exceeded' },
    { data: { id: 7 }, error: 'Invalid API key' },
    { data: { orderCreate: null }, errors },
  ])
    t.equal(findSuspect(json(body))?.rule.then, 'hold', JSON.stringify(body));
  t.equal(findSuspect(json({ jsonrpc: '2.0', id: 1, error: errors[0] }))?.rule.then, 'throttle');
  const { rule } = findSuspect(json({ errors, created: [] }))!;
  t.equal(findRuling([rule], json({ errors, created: [] }))?.meaning, 'throttle');
  t.equal(findRuling([rule], json({ errors, created: [{ id: 1 }] })), null);
  t.equal(findRuling([rule], json({ errors, data: { first: { id: 1 }, second: null } })), null);
});
