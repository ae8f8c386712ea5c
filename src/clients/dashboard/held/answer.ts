/** What a person gives as the API's answer to a held call, and the body that the application gets for it. Pure. */
import { parseJson } from '../../../system/json/json-pointer.ts';

/** A receipt keeps no more of a body. */
const maxBytes = 65_536;

/** Marks a call that is neither recorded nor retried. */
export const undecided = '?';

/** These say whether a call went through, and would reach the application as its id. */
const verdicts = /^(y|yes|n|no|none|null|true|false|ok|done|x|[-–—.]+|0|n[/.]?a\.?|nan|\\n|missing|retry|#.*)$/i;
const formattedNumber = /^(\d{1,3}([,'’]\d{3})+(\.\d+)?|\d{1,3}(\.\d{3})+|\d+[.,]00?)$/;
const roundedBySpreadsheet = /^\d([.,]\d+)?e\+\d+$/i;

/** The text of each answer, by job id. */
export type Answers = Readonly<Record<string, string>>;

export type Answer =
  | { readonly is: 'empty' }
  | { readonly is: 'undecided' }
  | { readonly is: 'wrong'; readonly why: string }
  /** `body` is JSON text. It is never parsed and written again, so long numbers keep their digits. */
  | { readonly is: 'given'; readonly body: string };

/** @param written JSON, or an id, which becomes `{"id": "…"}` */
export function readAnswer(written = ''): Answer {
  const text = written.trim();
  if (text === '') return { is: 'empty' };
  if (text === undecided) return { is: 'undecided' };
  const isJson = /^[[{]/.test(text);
  const body = isJson ? text : JSON.stringify({ id: text });
  if (new TextEncoder().encode(body).length > maxBytes) return { is: 'wrong', why: 'An answer has at most 64 KiB.' };
  if (isJson)
    return parseJson(text) !== undefined ? { is: 'given', body } : { is: 'wrong', why: 'This is not valid JSON.' };
  if (roundedBySpreadsheet.test(text)) {
    return { is: 'wrong', why: 'A spreadsheet has rounded this id. Format its column as text.' };
  }
  if (formattedNumber.test(text)) {
    return { is: 'wrong', why: 'A spreadsheet may have formatted this id. Write only its digits, or JSON.' };
  }
  if (/\s|^["'“‘]|["',;]$/.test(text) || verdicts.test(text)) {
    return { is: 'wrong', why: 'This does not look like an id. Write the id, or JSON such as {}.' };
  }
  return { is: 'given', body };
}
