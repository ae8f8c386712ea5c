/**
 * Builds a step from typed pieces and the requests that carry it out, so that the two cannot disagree. Pure.
 *
 * In `` words`Put ${rule(throttle)} first.` ``, the rule stays a piece of its own. The API joins the pieces to a
 * sentence, and a page shows the rule in its own way. So no code has to read the sentence.
 */
import type { AdvisedRequest, Piece } from './schemas.ts';

export interface Words {
  /** The texts of the pieces. */
  readonly text: string;
  readonly pieces: readonly Piece[];
  readonly requests: readonly AdvisedRequest[];
}

export type Part = string | AdvisedRequest | Words | false | null | undefined;

/** Joins the sentences by spaces, and lists the requests in their order. */
export function say(...parts: readonly Part[]): Words {
  const all = parts.map(toWords);
  const first = all.findIndex(({ text }) => text !== '');
  return join(all.flatMap((each, at) => (at > first && each.text !== '' ? [toWords(' '), each] : each)));
}

/** Like a template literal, but it keeps the pieces and requests of its values. */
export function words(texts: TemplateStringsArray, ...values: ReadonlyArray<Part | number>): Words {
  const parts = values.map((value) => (typeof value === 'number' ? String(value) : value));
  return join(texts.flatMap((text, at) => [toWords(text), toWords(parts[at])]));
}

/** @param value such as the id of the job that `text` names */
export function piece(is: Piece['is'], text: string, value?: string): Words {
  return { text, pieces: [{ is, text, ...(value !== undefined && { value }) }], requests: [] };
}

export const item = (key: string): Words => piece('item', JSON.stringify(key), key);
export const rule = (proposed: object): Words => piece('rule', JSON.stringify(proposed));
export const pollOf = (batchId: string): Words => piece('batch', `GET /v1/batches/${batchId}`, batchId);
export const failuresOf = (batchId: string): Words => piece('failures', `GET /v1/batches/${batchId}/failures`, batchId);

function toWords(part: Part): Words {
  if (typeof part === 'string') return piece('text', part);
  return part && 'pieces' in part ? part : { text: '', pieces: [], requests: part ? [part] : [] };
}

function join(all: readonly Words[]): Words {
  const pieces: Piece[] = [];
  for (const each of all.flatMap((part) => part.pieces)) {
    const last = each.is === 'text' && pieces.at(-1)?.is === 'text' ? pieces.pop()!.text : '';
    if (last + each.text !== '') pieces.push({ ...each, text: last + each.text });
  }
  return { text: pieces.map(({ text }) => text).join(''), pieces, requests: all.flatMap(({ requests }) => requests) };
}

export function showAdvice({ text, pieces, requests }: Words) {
  const hasOthers = pieces.some(({ is }) => is !== 'text');
  return { advice: text, ...(hasOthers && { advice_pieces: [...pieces] }), advised_requests: [...requests] };
}
