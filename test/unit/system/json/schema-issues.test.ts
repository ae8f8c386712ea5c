import t from 'tap';
import { z } from 'zod';
import { packEntrySchema } from '../../../../src/engine/model/definitions/pack-entry.ts';
import { checkShape, issuesInWords } from '../../../../src/system/json/schema-issues.ts';

t.test('a line of faults names the fields', async (t) => {
  const lines: [pointer: string | undefined, code: string, message: string, line: string][] = [
    ['/query/key', 'required', 'is required', 'key is required'],
    ['/retry/cap_ms', 'invalid', 'must be a number of milliseconds', 'cap_ms must be a number of milliseconds'],
    ['/limit', 'invalid', 'too small: expected number to be >=1', 'limit: too small: expected number to be >=1'],
    ['/keys/3', 'invalid', 'must be a string', 'keys/3 must be a string'],
    ['/headers/a~1b~0', 'invalid', 'is given twice', 'a/b~ is given twice'],
    ['/path', 'invalid_path', 'path must start with /', 'path must start with /'],
    ['/base_url', 'base_url_private', '10.0.0.1 is not public', 'base_url: 10.0.0.1 is not public'],
    ['/limt', 'unknown_field', 'there is no field "limt"', 'there is no field "limt"'],
    ['/7', 'invalid', 'must be a string', '7 must be a string'],
    [undefined, 'invalid', 'must be an object', 'must be an object'],
    [`/${'x'.repeat(90)}`, 'invalid', 'is wrong', `${'x'.repeat(80)}… is wrong`],
  ];
  for (const [pointer, code, message, line] of lines) {
    t.equal(issuesInWords([pointer === undefined ? { code, message } : { pointer, code, message }]), line);
  }
  const many = Array.from({ length: 7 }, (_, i) => ({ pointer: `/f${i}`, code: 'required', message: 'is required' }));
  t.equal(
    issuesInWords(many),
    'f0 is required; f1 is required; f2 is required; f3 is required; f4 is required; and 2 more',
  );
});

t.test('of a thousand unknown fields a hundred are told, and three get a suggestion', async (t) => {
  const sent = Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`queue${i}`, 1]));
  const { issues = [] } = checkShape(z.strictObject({ queue: z.string().optional() }), sent);
  t.equal(issues.length, 100);
  t.equal(issues.filter(({ message }) => message.includes('did you mean')).length, 3);
});

t.test('a field that only a refinement requires keeps its hint', async (t) => {
  const entry = { method: 'POST', path: '/bulk', items: '', max_items: 5 };
  const said = (more: object) =>
    checkShape(packEntrySchema, { ...entry, ...more })
      .issues!.map(({ code, pointer, message }) => `${code}: ${pointer} ${message}`)
      .join('\n');
  t.match(said({}), /^required: \/results must have a list.*set "unlisted": "success"$/);
  t.equal(
    said({ results: [{ list: '', key: '/id', then: 'success' }] }),
    'required: /key is required, because a list in results has a key',
  );
});
