/** What an upstream receives for each kind of body. Node's own parsers read the forms. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { eventually } from '../../../../../support/eventually.ts';
import { containing } from '../../../../../support/patterns.ts';
import { useRecorder } from '../../../../../support/recorded-calls.ts';

const form = '"headers":{"content-type":"application/x-www-form-urlencoded"}';
const multipart = '"headers":{"Content-Type":"multipart/form-data"}';
const png = Buffer.concat([
  Buffer.from('89504e470d0a1a0a', 'hex'),
  Buffer.from(Array.from({ length: 256 }, (_, n) => n)),
]);
const picture = `{"filename":"a.png","content_type":"image/png","base64":"${png.toString('base64')}"}`;

function partsOf({ body, headers }: { body: Buffer; headers: { 'content-type'?: string | undefined } }) {
  return new Response(body, { headers: { 'content-type': headers['content-type']! } }).formData();
}

t.test('calls', async (t) => {
  const { intake, send, define } = await useRecorder(t);

  await t.test(
    'a call names sluice and its version, unless the item or the upstream names another agent',
    async (t) => {
      const { version } = JSON.parse(readFileSync(new URL('../../../../../../package.json', import.meta.url), 'utf8'));
      t.has((await send('"method":"GET"')).headers, {
        'user-agent': `sluice/${version}`,
        'accept-encoding': 'identity',
      });
      const own = await send('"headers":{"User-Agent":"shop/2","accept-encoding":"gzip"}');
      t.has(own.headers, { 'user-agent': 'shop/2', 'accept-encoding': 'identity' });
      await define('named', { headers: { 'User-Agent': 'fleet/1' } });
      t.equal((await send('"upstream":"named"')).headers['user-agent'], 'fleet/1');
    },
  );

  await t.test('with the content type of a form, an object is sent as a form and a string as it is', async (t) => {
    t.equal(String((await send(`${form},"body":{"amount":500}`)).body), 'amount=500');
    const nested = await send(`${form},"body":{"a":{"b":["c",{"d":true}]},"x&=":"1+1 ü&","none":null,"empty":[]}`);
    t.equal(String(nested.body), 'a[b][0]=c&a[b][1][d]=true&x%26%3D=1%2B1%20%C3%BC%26&none=');
    t.equal(nested.headers['content-type'], 'application/x-www-form-urlencoded');
    t.equal(String((await send(`${form},"body":"To=%2B1&To=%2B2"`)).body), 'To=%2B1&To=%2B2');
    t.equal(String((await send(`${form},"body_text":"{\\"a\\":1}"`)).body), '{"a":1}');
  });

  await t.test(
    'the content type of the upstream selects the encoding too, in any case and with parameters',
    async (t) => {
      const type = 'Application/X-WWW-Form-Urlencoded; charset=utf-8';
      await define('forms', { headers: { 'Content-Type': type } });
      const { body, headers } = await send('"upstream":"forms","body":{"amount":500}');
      t.same([String(body), headers['content-type']], ['amount=500', type]);
    },
  );

  await t.test('each member of a multipart body is a part, and a file keeps its bytes', async (t) => {
    const parts = await partsOf(
      await send(
        `${multipart},"body":{"purpose":"ü\\r\\n","n":5,"meta":{"a":[1]},"file":${picture},"more[]":[${picture},${picture}]}`,
      ),
    );
    t.same([...parts.keys()], ['purpose', 'n', 'meta', 'file', 'more[]', 'more[]']);
    t.same([parts.get('purpose'), parts.get('n'), parts.get('meta')], ['ü\r\n', '5', '{"a":[1]}']);
    const file = parts.get('file') as File;
    t.same([file.name, file.type, Buffer.from(await file.arrayBuffer())], ['a.png', 'image/png', png]);
  });

  await t.test('quotes and line breaks in names and filenames stay inside their part', async (t) => {
    const name = 'a"; name="admin\r\n\r\nyes';
    const body = JSON.stringify({ [name]: 'x', file: { filename: name, base64: 'AA==' } });
    const parts = await partsOf(await send(`${multipart},"body":${body}`));
    t.same([...parts.keys()], [name, 'file']);
    t.equal((parts.get('file') as File).name, name);
    t.match(String((await send(`${multipart},"body":{"a\\\\":1}`)).body), containing('name="a%5C"\r\n'));
  });

  await t.test('every attempt of a multipart call has the same bytes', async (t) => {
    const last = await send(`${multipart},"path":"/fails-once","body":{"file":${picture}}`);
    t.equal(last.earlier.length, 1);
    t.same(last.earlier[0]!.body, last.body);
    t.equal(last.earlier[0]!.headers['content-type'], last.headers['content-type']);
    const read = async () => (await intake.get<{ state: string; attempts: unknown[] }>(`/v1/jobs/${last.jobId}`)).body;
    await eventually('the outcome to be written', async () => (await read()).state === 'succeeded');
    t.equal((await read()).attempts.length, 2);
  });

  await t.test('dots inside a segment of a path are sent', async (t) => {
    t.equal((await send('"path":"/compare/v1...v2/a..b/..c"')).url, '/compare/v1...v2/a..b/..c');
  });
});
