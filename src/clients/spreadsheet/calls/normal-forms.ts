/** Two cells are spellings of each other if they share a normal form. */
import { escaped, quoted } from '../../../system/errors.ts';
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
  return cell === plainText(cell) ? quoted(cell) : escaped(quoted(cell));
}

/** Only in a cell that is otherwise ASCII, because other scripts and emoji need such characters. */
export function hasHiddenCharacter(cell: string): boolean {
  return cell.search(invisible) !== -1 && /^\p{ASCII}*$/u.test(cell.replace(invisible, ''));
}

function plainText(cell: string): string {
  return cell.replace(invisible, '').normalize('NFKC').trim();
}
