import t from 'tap';
import { setFields } from '../../../../../src/engine/decisions/credentials/set-fields.ts';

const json = { 'content-type': 'application/json' };
const form = { 'content-type': 'Application/X-WWW-Form-Urlencoded; charset=latin1' };

t.test('a JSON object gets the value in each top member of the name, and keeps all other bytes', async (t) => {
  for (const [given, sent] of [
    ['{}', '{"key":"$&\\""}'],
    [' {\n} ', ' {\n"key":"$&\\""} '],
    ['{"n": 9007199254740993.0,"é":"\\u00e9}"}\n', '{"n": 9007199254740993.0,"é":"\\u00e9}","key":"$&\\""}\n'],
    ['{ "key" : [1, {}] , "k\\u0065y":null }', '{ "key" : "$&\\"" , "k\\u0065y":"$&\\"" }'],
    ['{"a":{"key":1},"constructor":2}', '{"a":{"key":1},"constructor":2,"key":"$&\\""}'],
  ] as const) {
    t.strictSame(setFields(given, json, { key: '$&"' }), { body: sent });
    t.strictSame(setFields(Buffer.from(given), { 'content-type': 'application/vnd.api+json' }, { key: '$&"' }), {
      body: sent,
    });
  }
  t.strictSame(setFields('{"b":0}', json, { a: '1', b: '2', c: '3' }), { body: '{"b":"2","a":"1","c":"3"}' });
});

t.test('a form gets the value in each field of the name, or else last, and keeps all other bytes', async (t) => {
  for (const [given, sent] of [
    ['', 'my%20key=a%2B%5C'],
    ['a=b+c%2f&&\xe9=%e9&%=%', 'a=b+c%2f&&\xe9=%e9&%=%&my%20key=a%2B%5C'],
    ['my+key=1=2&x=my+key&m%79%20key', 'my+key=a%2B%5C&x=my+key&m%79%20key=a%2B%5C'],
    ['{"a":"&text="}', '{"a":"&text="}&my%20key=a%2B%5C'],
  ] as const) {
    t.strictSame(setFields(Buffer.from(given, 'latin1'), form, { 'my key': 'a+\\' }), {
      body: Buffer.from(sent, 'latin1'),
    });
  }
});

t.test('an empty body stays empty, and any other kind is refused', async (t) => {
  t.strictSame(setFields('', json, { key: 'a' }), { body: '' });
  t.strictSame(setFields('{}', { ...json, 'content-encoding': 'identity' }, { key: 'a' }), { body: '{"key":"a"}' });
  for (const [body, headers] of [
    ['{"a":', json],
    ['{} {}', json],
    ['"{}"', json],
    [Buffer.from('{"\xe9":1}', 'latin1'), json],
    ['{}', {}],
    ['{}', { 'content-type': 'application/x-ndjson' }],
    ['{}', { 'content-type': 'text/plain; note=json' }],
    ['{}', { 'content-type': 'application/x-www-form-urlencoded, application/json' }],
    ['a=1', { ...form, 'content-encoding': 'gzip' }],
    ['{}', { ...json, 'content-md5': 'mZFLkyvTelC5g8XnyQrpOw==' }],
  ] as const) {
    t.ok('unfit' in setFields(body, headers, { key: 'a' }), `${body} with ${JSON.stringify(headers)}`);
  }
});

t.test('the refusal of a multipart body first suggests a body that fits', async (t) => {
  const refused = setFields('--a--', { 'content-type': 'multipart/form-data; boundary=a' }, { key: 'a' });
  t.match(JSON.stringify(refused), /is multipart, but [^.]+\. Send it as a URL-encoded form or a plain JSON object/);
});

t.test('a form field counts only if its whole name decodes to the name', async (t) => {
  const others = 'a+é.=1&a%2BéX&xa%2Bé.&a%2Bé.x=1&A%2Bé.&b=a%2Bé.';
  t.strictSame(setFields(`${others}&a%2bé.&%61%2B%c3%A9%2e=`, form, { 'a+é.': '$1' }), {
    body: Buffer.from(`${others}&a%2bé.=%241&%61%2B%c3%A9%2e=%241`),
  });
  t.strictSame(setFields('b', form, { a: '1', b: '2', c: '3' }), { body: Buffer.from('b=2&a=1&c=3') });
});

t.test('a body may repeat a field 100 times, and no more', async (t) => {
  for (const count of [100, 101]) {
    const asJson = `{${Array(1 + count).fill('"key":0')}}`;
    t.equal('unfit' in setFields('key&'.repeat(1 + count), form, { key: 'a' }), count > 100);
    t.equal('unfit' in setFields(asJson, json, { key: 'a' }), count > 100);
  }
});
