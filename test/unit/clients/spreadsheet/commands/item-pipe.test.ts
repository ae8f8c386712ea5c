/** A pipe: items go on while they arrive, and everything else can be read again from a copy. */
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { openPipe } from '../../../../../src/clients/spreadsheet/commands/item-pipe.ts';
import { spool } from '../../../../../src/clients/spreadsheet/commands/spool.ts';

const pipeOf = (content: string) => Readable.from([...Buffer.from(content)].map((byte) => Buffer.of(byte)));

t.test('items go on unchanged, and their numbers count blank lines', async (t) => {
  const content = '\n\n{"body":1}\n\n{"body":\r\n';
  const pipe = await openPipe('stdin', pipeOf(content));
  t.same([pipe.content, await text(pipe.lines), pipe.numberOf(0), pipe.numberOf(1)], ['items', content, 3, 5]);
});

t.test('the first item is known before the pipe ends', async (t) => {
  const open = new Readable({ read: () => undefined });
  open.push('{"body":1}\n');
  t.equal((await openPipe('stdin', open)).content, 'items');
});

t.test('other forms are not taken for items, and their copy can be read twice', async (t) => {
  for (const content of [
    '[{"body":1}]',
    '{"items":[]}\n',
    '{\n"body":1}\n',
    '{"body":1} {"body":2}\n',
    'id\n1\n',
    '',
  ]) {
    const pipe = await openPipe('stdin', pipeOf(content));
    const copy = await spool(pipe.lines);
    t.same(
      [pipe.content, await text(copy.read()), await text(copy.read(1, 3))],
      [undefined, content, content.slice(1, 3)],
    );
  }
});

t.test('an error half way names the pipe', async (t) => {
  const failing = Readable.from(
    (async function* () {
      yield Buffer.from('{"body":1}\n');
      throw new Error('EIO: the disk is gone');
    })(),
  );
  await t.rejects(text((await openPipe('stdin', failing)).lines), /^cannot read stdin: EIO: the disk is gone$/);
});

t.test('an interrupt ends the wait for a silent pipe', async (t) => {
  const stop = new AbortController();
  const silent = new Readable({ read: () => undefined });
  const opening = openPipe('stdin', silent, stop.signal);
  stop.abort(new Error('enough'));
  await t.rejects(opening);
  t.ok(silent.destroyed);
});
