/**
 * Arrays in PostgreSQL's binary form (`array_send`), for long values and ids. They are sent without escapes: escaping 16 MiB would block
 * the event loop for 0.3 s.
 */

/** Texts without NUL and without lone surrogates. */
export function textArray(texts: ReadonlyArray<string | null>): Buffer {
  return binaryArray(25, texts);
}

export function byteaArray(elements: readonly Buffer[]): Buffer {
  return binaryArray(17, elements);
}

/** Built as hex digits, because a Buffer for each id would cost what PostgreSQL saves. */
export function uuidArray(ids: ReadonlyArray<string | null>): Buffer {
  const head = headOf(2950, ids.length).map((field) => field.toString(16).padStart(8, '0'));
  const elements = ids.map((id) => (id === null ? 'ffffffff' : `00000010${id}`));
  return Buffer.from([...head, ...elements].join('').replaceAll('-', ''), 'hex');
}

function binaryArray(elementType: number, elements: ReadonlyArray<string | Buffer | null>): Buffer {
  const head = headOf(elementType, elements.length);
  const lengths = elements.map((each) => (each === null ? -1 : Buffer.byteLength(each)));
  const array = Buffer.allocUnsafe(lengths.reduce((sum, length) => sum + 4 + Math.max(0, length), 4 * head.length));
  let at = 0;
  for (const field of head) at = array.writeInt32BE(field, at);
  elements.forEach((each, index) => {
    at = array.writeInt32BE(lengths[index]!, at);
    if (each !== null) at += typeof each === 'string' ? array.write(each, at) : each.copy(array, at);
  });
  return array;
}

/** The dimensions, a flag for NULLs, the type of the elements, their number and the lower bound. */
function headOf(elementType: number, length: number): number[] {
  return [1, 1, elementType, length, 1];
}
