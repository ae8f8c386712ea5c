/** The strings that the cells of a workbook refer to. They stay in memory, joined into blocks, which saves a header for each. */
import { maxCellCharacters, tooLong } from '../../size-limits.ts';
import type { Part } from './archive.ts';
import { isStringText, readXml, unescaped } from './xml.ts';

export type SharedStrings = (index: number) => string | undefined;

const blockStrings = 1024;

export async function readSharedStrings(part: Part | undefined): Promise<SharedStrings> {
  const blocks: Array<{ readonly text: string; readonly ends: Uint32Array }> = [];
  let strings: string[] = [];
  let current = '';
  const endBlock = () => {
    let end = 0;
    blocks.push({ text: strings.join(''), ends: Uint32Array.from(strings, ({ length }) => (end += length)) });
    strings = [];
  };
  if (part !== undefined) {
    await readXml(part, {
      open(name) {
        if (name === 'si') current = '';
      },
      text(text, parents) {
        if (isStringText(parents)) current += text;
        if (current.length > maxCellCharacters) throw tooLong('a cell of the workbook', maxCellCharacters);
      },
      close(name) {
        if (name === 'si' && strings.push(unescaped(current)) === blockStrings) endBlock();
      },
    });
  }
  endBlock();
  return (index) => {
    const [block, at] = [blocks[Math.floor(index / blockStrings)], index % blockStrings];
    const end = block?.ends[at];
    return end === undefined ? undefined : block!.text.slice(block!.ends[at - 1] ?? 0, end);
  };
}
