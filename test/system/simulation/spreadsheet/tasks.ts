/** The commands that the person knows, and what the person expects each of them to send for a row. */
import type { Cells } from '../../../support/player/sheet.ts';

export interface Task {
  readonly method: string;
  /** A template. */
  readonly path: string;
  readonly options: readonly string[];
  /** What a call does at the API. */
  readonly effect: 'creates' | 'updates' | 'reads';
  /** @param cells the person's own cells of the row */
  body(cells: Cells): Cells;
}

const wholeRow = { options: [], body: (cells: Cells) => cells };
const onlyTier = { options: ['--body', '{"tier":"{tier}"}'], body: ({ tier }: Cells) => ({ tier: tier! }) };

/** No value of its calls equals a cell, so values cannot show where its result came from. */
export const classify: Task = {
  method: 'POST',
  path: '/chat',
  effect: 'creates',
  options: ['--body', '{"prompt":"Classify: {id} {tier}"}', '--merge-equal'],
  body: ({ id, tier }) => ({ prompt: `Classify: ${id} ${tier}` }),
};

export const tasks: readonly Task[] = [
  classify,
  { method: 'POST', path: '/tickets', effect: 'creates', ...wholeRow, options: ['--merge-equal'] },
  { method: 'POST', path: '/invoices', effect: 'creates', ...wholeRow, options: ['--key-column', 'id'] },
  {
    method: 'POST',
    path: '/customers/{id}',
    effect: 'updates',
    ...onlyTier,
    options: [...onlyTier.options, '--merge-equal'],
  },
  {
    method: 'POST',
    path: '/accounts/{id}',
    effect: 'updates',
    ...onlyTier,
    options: [...onlyTier.options, '--updates'],
  },
  { method: 'PUT', path: '/customers/{id}', effect: 'updates', ...onlyTier },
  { method: 'PATCH', path: '/customers/{id}', effect: 'updates', options: [], body: ({ id: _id, ...rest }) => rest },
  { method: 'GET', path: '/plans/{tier}', effect: 'reads', options: [], body: () => ({}) },
];

export function pathFor({ path }: Task, cells: Cells): string {
  return path.replace(/{(\w+)}/, (_, column: string) => cells[column]!);
}
