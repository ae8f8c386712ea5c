/** Which listed values equal those of an update's body. Each rule has controls that must differ. */
import t from 'tap';
import { compareValues } from '../../../../../src/clients/sync/list/equal-values.ts';
import { type JsonObject, parseExactly } from '../../../../../src/clients/sync/list/exact-json.ts';

function compare(body: string, record: string, unchecked: string[] = []) {
  const exclusions = { key: 'mug', keyPointer: '/sku', unchecked };
  return compareValues(parseExactly(body), parseExactly(record) as JsonObject, exclusions);
}

const differing = (...given: Parameters<typeof compare>) => compare(...given).differences.map(({ pointer }) => pointer);

/** Each line has the JSON that is sent, `=` or `≠`, and the JSON that is listed. */
const rules = {
  'text is compared without its outer spaces and its type': `
    " Tea " = "Tea"
    "Tea" = "Tea\\n"
    8 = "8"
    true = "true"
    "Tea" ≠ "tea"
    "a b" ≠ "a  b"
    "Tea" ≠ missing`,
  'numbers are compared by their exact value': `
    8 = "8.00"
    "8.50" = 8.5
    1e3 = 1000
    "007" ≠ 7
    7 ≠ "007"
    8 ≠ 8.01
    8 ≠ -8
    9007199254740993 ≠ 9007199254740992
    "0x10" ≠ 16`,
  'a listed boolean equals its usual spellings': `
    "TRUE" = true
    "yes" = true
    1 = true
    "Y" = true
    "False" = false
    "0" = false
    "no" ≠ true
    "TRUE" ≠ false
    "maybe" ≠ false
    2 ≠ true
    "TRUE" ≠ "true"
    "yes" ≠ "true"`,
  'all empty values are equal': `
    null = ""
    "" = null
    [] = null
    "" = []
    null = missing
    "" = missing
    [] = missing
    "" ≠ "x"
    null ≠ [1]
    "x" ≠ null`,
  'an empty value equals a listed 0, false, or object of empty members': `
    "" = 0
    null = 0.0
    null = false
    "" = {"raw":"","rendered":null}
    "" ≠ 1
    "" ≠ true
    "" ≠ {"raw":"","rendered":"x"}
    0 ≠ null`,
  'a sent 0 or false equals a missing member': `
    false = missing
    0 = missing
    "FALSE" = missing
    "0.00" = missing
    true ≠ missing
    "NO" ≠ missing
    "000" ≠ missing`,
  'a sent boolean equals its usual spellings, and a listed 1 or 0 is one': `
    true = 1
    false = 0
    true = "1"
    false = "N"
    "TRUE" = 1
    true ≠ 0
    true ≠ 2
    "false" ≠ 1`,
  'a date equals 00:00 of that date, in any zone or none': `
    "2026-02-02" = "2026-02-02T00:00:00.000Z"
    "2026-02-02" = "2026-02-02T00:00:00-0800"
    "2026-02-02" = "2026-02-02 00:00"
    "2026-02-02T00:00:00+01:00" = "2026-02-02"
    "2026-02-02" ≠ "2026-02-03T00:00:00Z"
    "2026-02-02" ≠ "2026-02-02T00:00:00.001Z"
    "2026-02-02" ≠ "2026-02-01T23:00:00Z"
    "2026-02-02T00:00:00Z" ≠ "2026-02-02T00:00:00+01:00"`,
  'ISO times with zones are compared as instants': `
    "2026-03-01T12:00:00Z" = "2026-03-01T13:00:00+01:00"
    "2026-03-01T12:00Z" = "2026-03-01T12:00:00.000Z"
    "2026-03-01T00:00:00+0530" = "2026-02-28T18:30:00Z"
    "2026-03-01T12:00:00Z" ≠ "2026-03-01T12:00:00+01:00"
    "2026-03-01T12:00:00Z" ≠ "2026-03-01T12:00:00.000001Z"
    "2026-03-01T12:00:00" ≠ "2026-03-01T12:00:00Z"`,
  'lists are equal in any order': `
    ["a","b"] = ["b","a"]
    [1,2] = ["2.0","1"]
    [1,2] = [{"id":2},{"id":1}]
    [{"n":1},{"n":2}] = [{"n":2,"more":0},{"n":1}]
    ["a","b"] = [{"name":"a","slug":"b"},{"name":"a"}]
    ["a"] ≠ ["a","b"]
    ["a","b"] ≠ ["a"]
    ["a","a"] ≠ ["a","b"]
    [{"n":1}] ≠ [{"n":2}]
    [1] ≠ []`,
  'a value equals an object that has it as a member': `
    "Tea" = {"raw":"Tea","rendered":"<p>Tea</p>"}
    "Tea" ≠ {"raw":"Coffee","rendered":"<p>Tea</p>"}
    "Tea" ≠ {}`,
  "a JSON number must be the object's id, if that has one": `
    3 = {"id":3,"open_issues":2}
    2 = {"amount":2,"currency":"EUR"}
    2 ≠ {"id":3,"open_issues":2}
    2 ≠ {"id":3,"title":"2"}`,
  'text matches only the id or a member that is text': `
    "3" = {"id":3,"open_issues":2}
    "2" = {"id":3,"title":"2"}
    "2" ≠ {"id":3,"open_issues":2}
    "yes" ≠ {"id":3,"is_open":true}`,
};

for (const [rule, lines] of Object.entries(rules)) {
  t.test(rule, async (t) => {
    for (const line of lines.trim().split(/\n\s*/)) {
      const [sent, sign, listed] = line.split(/ ([=≠]) /);
      const record = listed === 'missing' ? '{"sku":"mug"}' : `{"sku":"mug","v":${listed}}`;
      t.strictSame(differing(`{"sku":"mug","v":${sent}}`, record), sign === '=' ? [] : ['/v'], line);
    }
  });
}

t.test('the key and the members that the body lacks do not count', async (t) => {
  t.strictSame(differing('{"sku":"mug","price":8}', '{"id":1,"sku":"MUG","price":8,"stock":3}'), []);
  t.strictSame(differing('{"sku":"mug","name":"mug"}', '{"sku":"mug","name":"cup"}'), ['/name']);
});

t.test('nested members are compared one by one, and a difference has both values', async (t) => {
  const body = '{"sku":"mug","size":{"w":1,"h":2,"a/b":"x"}}';
  t.strictSame(compare(body, '{"size":{"w":1,"h":3,"depth":4}}').differences, [
    { pointer: '/size/h', sent: '2', listed: '3', isMissing: false },
    { pointer: '/size/a~1b', sent: '"x"', listed: 'nothing', isMissing: true },
  ]);
});

t.test('the inside of one wrapper is compared, if the record lacks the wrapper', async (t) => {
  for (const body of ['{"issue":{"a":1,"b":2}}', '{"Contacts":[{"a":1,"b":2}]}']) {
    t.strictSame(differing(body, '{"a":1,"b":2}'), [], body);
    t.strictSame(differing(body, '{"a":1,"b":3}'), ['/b'], body);
  }
  t.strictSame(differing('{"fields":{"a":1}}', '{"a":1,"fields":{"a":2}}'), ['/fields/a']);
  t.strictSame(differing('{"fields":{"a":1},"b":2}', '{"a":1,"b":2}'), ['/fields']);
});

t.test('--unchecked leaves out only its member, with or without the wrapper', async (t) => {
  const record = '{"a":0,"b":0,"size":{"w":0}}';
  const inside = '{"a":1,"b":2,"size":{"w":3}}';
  for (const [body, pointer, left] of [
    [inside, '/a', ['/b', '/size/w']],
    [inside, '/size', ['/a', '/b']],
    [inside, '/size/w', ['/a', '/b']],
    [`{"issue":${inside}}`, '/a', ['/b', '/size/w']],
    [`{"issue":${inside}}`, '/issue/a', ['/b', '/size/w']],
    [`{"Contacts":[${inside}]}`, '/Contacts/0/a', ['/b', '/size/w']],
  ] as const) {
    t.strictSame(differing(body, record, [pointer]), left, pointer);
    t.equal(compare(body, record, [pointer]).hasUnchecked, true);
  }
  t.strictSame(differing(inside, record, ['/a', '/b']), ['/size/w']);
  t.equal(compare(inside, record, ['/other']).hasUnchecked, false);
});
