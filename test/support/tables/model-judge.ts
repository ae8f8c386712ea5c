/** Compares the API's records with the rows that the person has sent. It knows nothing of keys, jobs or plans. */
import type { Task, Write } from './model-tasks.ts';

export interface Wish extends Write {
  /** false: the API refuses the row, or a command has named it and exited with an error. It may then arrive or not. */
  isDue: boolean;
}

/** Returns the broken promises. @param wishes and `applied` have the oldest first */
export function judge({ effect, hidesId }: Task, wishes: readonly Wish[], applied: readonly Write[]): string[] {
  if (hidesId) return judgeCounts(wishes, applied);
  const broken: string[] = [];
  for (const [record, wished] of Map.groupBy(wishes, ({ record }) => record)) {
    const writes = applied.filter((write) => write.record === record);
    if ((effect === 'notes' || effect === 'creates') && writes.length > 1) broken.push(`doubled: ${record}`);
    const found = Object.assign({}, ...writes.map(({ members }) => members));
    for (const member of ['price', 'stock', 'note']) {
      const values = wished.filter(({ members }) => member in members);
      const last = values.findLastIndex(({ isDue }) => isDue);
      if (last === -1 || values.slice(last).some(({ members }) => members[member] === found[member])) continue;
      const due = values[last]!.members[member];
      const fault = writes.some(({ members }) => members[member] === due) ? 'older value last' : 'lost';
      broken.push(`${fault}: ${record} has the ${member} ${found[member]}, not ${due}`);
    }
  }
  return broken;
}

/** The API cannot tell equal payments apart, so each price must arrive as often as it has ids. */
function judgeCounts(wishes: readonly Wish[], applied: readonly Write[]): string[] {
  const countIds = (some: readonly Wish[]) => new Set(some.map(({ record }) => record)).size;
  return [...Map.groupBy(wishes, ({ members }) => members.price)].flatMap(([price, wished]) => {
    const arrived = applied.filter(({ members }) => members.price === price).length;
    if (arrived > countIds(wished)) return `doubled: the price ${price}`;
    return arrived < countIds(wished.filter(({ isDue }) => isDue)) ? `lost: the price ${price}` : [];
  });
}

/** The notes of one record must arrive in their order, except for those that were refused or reported at first. */
export function judgeNoteOrder(wishes: readonly Wish[], applied: readonly Write[]): string[] {
  const firsts = wishes.filter(({ record }, at) => wishes.findIndex((wish) => wish.record === record) === at);
  const notes = firsts.filter(({ isDue }) => isDue).map(({ record }) => record);
  return [...Map.groupBy(notes, (note) => note.split(' ')[0]).values()].flatMap((due) => {
    const arrivals = due.map((note) => applied.findIndex(({ record }) => record === note)).filter((at) => at >= 0);
    return arrivals.every((at, nth) => nth === 0 || at > arrivals[nth - 1]!) ? [] : `out of order: ${due.join(', ')}`;
  });
}
