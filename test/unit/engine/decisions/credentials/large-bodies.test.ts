/** The largest bodies that an item can have, under credentials of the type `body`, in a process with a small heap. */
import { spawnSync } from 'node:child_process';
import t from 'tap';

const moduleUrl = (path: string) => JSON.stringify(import.meta.resolve(`../../../../../src/engine/decisions/${path}`));
const form = 'application/x-www-form-urlencoded';
const json = 'application/json';
const members = (member: string, count: number) => `'{' + '${member},'.repeat(${count}) + '"z":1}'`;

/** Each body is the source of an expression. A body that begins with a brace is JSON, and any other is text. */
const cases: [name: string, type: string, body: string, outcome: RegExp][] = [
  ['a form that repeats the field', form, `'token&'.repeat(150_000)`, /^repeats the fields/],
  ['an object that repeats the field', json, members('"token":0', 1_600_000), /^repeats the fields/],
  ['a form of eight million fields', form, `'a&'.repeat(8_000_000)`, /^sent$/],
  ['a form of broken escapes', form, `'%&'.repeat(8_000_000)`, /^sent$/],
  ['an object of millions of members', json, members('"a":0', 2_700_000), /^sent$/],
  ['a long list as a form', form, `'{"":[' + '0,'.repeat(5_000_000) + '0]}'`, /^sent$/],
  ['a multipart body of many parts', 'multipart/form-data', members('"a":12345678', 600_000), /^is multipart/],
];

for (const [name, type, body, outcome] of cases) {
  t.test(`${name} is sent or refused within a heap of 176 MB`, async (t) => {
    const program = `
      import { setFields } from ${moduleUrl('credentials/set-fields.ts')};
      import { encodeBody } from ${moduleUrl('requests/request-body/encode-body.ts')};
      const body = ${body};
      const encoded = encodeBody(body, { bodyIsText: body[0] !== '{' }, '${type}');
      const fields = { token: 'x'.repeat(2_000) };
      const refusal = encoded.message ?? setFields(encoded.body, { 'content-type': encoded.contentType }, fields).unfit;
      process.stdout.write(refusal ?? 'sent');`;
    // Of a heap of 256 MB, this leaves 80 MB for the rest of a replica.
    const flags = ['--max-old-space-size=176', '--input-type=module', '--eval', program];
    const { stdout, stderr } = spawnSync(process.execPath, flags, { encoding: 'utf8' });
    t.ok(outcome.test(stdout), 'the outcome is the expected one', { stdout, stderr });
  });
}
