/** Two cells are spellings of each other if they share a normal form. */
import { quoted } from '../../../system/errors.ts';
import { plainNumbers } from './number-spellings.ts';

const invisible = /\p{Default_Ignorable_Code_Point}|(?!\s)\p{Cc}/gu;
const emailAddress = /^[^\s@]+@[^\s@]+$/;

/** Usually one form. `1,000` has two, because it can mean two numbers. */
export function normalForms(cell: string): string[] {
  const text = plainText(cell);
  const numbers = plainNumbers(text);
  if (numbers.length > 0) return numbers;
  return [emailAddress.test(text) ? text.toLowerCase() : text];
}

/** Like `quoted`, but with escapes if the eye could not tell the cell from another spelling. */
export function quotedSpelling(cell: string): string {
  if (cell === plainText(cell)) return quoted(cell);
  return quoted(cell).replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

function plainText(cell: string): string {
  return cell.replace(invisible, '').normalize('NFKC').trim();
}
