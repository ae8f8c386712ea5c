/**
 * An advice of the service in the words of the page. Its pieces for programmers, such as a route, an id or a key that
 * is only a hash, become links, labels and the names of buttons.
 */
import type { AdvicePiece, BatchProblem } from '../library/generated/api-types.ts';
import { shortId } from './format.ts';
import { link } from './route.ts';
import { Sentence } from './time.tsx';

interface AdviceProps {
  readonly of: Partial<Pick<BatchProblem, 'advice' | 'advice_pieces'>>;
  /** Of jobs, by their keys. */
  readonly labels?: ReadonlyMap<string, string>;
}

export function Advice({ of: { advice = '', advice_pieces: pieces }, labels }: AdviceProps) {
  return <>{pieces?.map((piece) => showPiece(piece, labels)) ?? <Sentence text={advice} />}</>;
}

function showPiece({ is, text, value }: AdvicePiece, labels: AdviceProps['labels']) {
  switch (is) {
    case 'text':
      return <Sentence text={text} />;
    case 'item':
      return labels?.has(value!) ? `“${labels.get(value!)}”` : text;
    case 'job':
      return <a href={link('jobs', value)}>Job {shortId(value!)}</a>;
    case 'batch':
      return <a href={link('batches', value)}>Batch {shortId(value!)}</a>;
    case 'failures':
      return '“All causes”';
    case 'items':
      return '“Show the items”';
    case 'rule':
      return `“${describe(JSON.parse(text))}”`;
    case 'receipt':
      return 'record that it went through';
    case 'replace':
      return 'with “Replace” on the page of its job';
    case 'table':
      return <a href={link('run')}>{text}</a>;
    default:
      return text;
  }
}

/** `{"status":504,"then":"hold"}` becomes `status 504, then hold`. */
function describe(value: unknown): string {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return String(value);
  return Object.entries(value)
    .map(([name, member]) => `${name} ${describe(member)}`)
    .join(', ');
}
