/** Tells people what a file is when it is not text, and how to save it as a table. */

import { startsWith } from './bytes.ts';
import { FileError } from './file-error.ts';
import { type Sentence, sentence } from './sentence.ts';

export const zipSignature = 'PK\x03\x04';
export const saveAsTable = 'Save it as .xlsx or CSV.';

const signatures: ReadonlyArray<readonly [string, string]> = [
  // Excel puts an encrypted .xlsx into the container of the old format.
  [
    '\xd0\xcf\x11\xe0',
    `an old .xls workbook, or a workbook encrypted with a password. Remove any password. ${saveAsTable}`,
  ],
  [zipSignature, 'a zip archive or a packed workbook. Unpack it first.'],
  ['\x1f\x8b', 'packed with gzip twice. Unpack it first.'],
  ['\x28\xb5\x2f\xfd', 'packed with zstd. Unpack it first.'],
  ['\xfd7zXZ', 'packed with xz. Unpack it first.'],
  ['7z\xbc\xaf', 'a 7z archive. Unpack it first.'],
  ['%PDF-', 'a PDF document. Export the table as .xlsx or CSV.'],
  ['PAR1\x15', `a Parquet file. ${saveAsTable}`],
  ['\xff\xfe\0\0', 'UTF-32 text. Save it as UTF-8.'],
  ['\0\0\xfe\xff', 'UTF-32 text. Save it as UTF-8.'],
];

export function refuseKnownBinary(head: Uint8Array): void {
  const known = signatures.find(([signature]) => startsWith(head, signature));
  if (known !== undefined) throw new FileError(`the file is ${known[1]}`);
}

/** Text has few control characters besides tabs and line ends; random bytes have one in ten. */
export function refuseUnknownBinary(head: string, advice: Sentence): void {
  const controls = head.match(/[^\t\n\r -\uffff]/g)?.length ?? 0;
  if (controls > 4 && controls > head.length / 20) {
    throw new FileError(sentence`the file is binary, or UTF-16 without a byte order mark. ${advice}`);
  }
}
