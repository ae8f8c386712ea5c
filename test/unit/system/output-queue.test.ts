import t from 'tap';
import { maxBacklog, OutputQueue } from '../../../src/system/output-queue.ts';

const droppedLine = (count: number) => `dropped ${count}\n`;

/** A queue whose reader takes `room` bytes, and then fails with `code`. */
function setup(room: number, code: string) {
  const reader = { room, taken: [] as Uint8Array[] };
  const queue = new OutputQueue((bytes) => {
    if (reader.room === 0) throw Object.assign(new Error(code), { code });
    const part = bytes.subarray(0, reader.room);
    reader.room -= part.length;
    reader.taken.push(part);
    return part.length;
  });
  return { queue, reader, lines: () => Buffer.concat(reader.taken).toString().split('\n') };
}

t.test('a stall drops no result and no part of a line, and keeps the order', async (t) => {
  const { queue, reader, lines } = setup(1, 'EAGAIN');
  const half = (letter: string) => letter.repeat(maxBacklog / 2 - 1);
  queue.add({ data: 'ä begun\n', droppedLine });
  queue.add({ data: `${half('r').repeat(3)}\n` });
  for (const letter of 'abcd') queue.add({ data: `${half(letter)}\n`, droppedLine });
  reader.room = Infinity;
  queue.finish();
  t.strictSame(
    lines().map((line) => line.slice(0, 9)),
    ['ä begun', 'rrrrrrrrr', 'dropped 2', 'ccccccccc', 'ddddddddd', ''],
  );
});

t.test('a line that fails is not kept, and the next line does not continue it', async (t) => {
  const { queue, reader, lines } = setup(3, 'ENOSPC');
  const codes: unknown[] = [];
  const add = (data: string) => queue.add({ data, done: (error) => codes.push(error?.code) });
  add('first\n');
  add('second\n');
  reader.room = Infinity;
  add('third\n');
  t.strictSame(lines(), ['fir', 'third', '']);
  t.strictSame(codes, ['ENOSPC', 'ENOSPC', undefined]);
});
