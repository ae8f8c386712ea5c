/**
 * Finds out whether records exist. A 404 can also come from a wrong path or a gateway. So a record's own 404 counts only after the
 * GET of another record, its witness, has succeeded.
 */
import type { AnswerText } from '../client/index.ts';
import type { Read, Reads } from './reads.ts';

export interface Sighting {
  /** `unproven`: no GET has decided it. `late`: `--max-wait` has ended the wait. */
  readonly is: 'gone' | 'found' | 'unproven' | 'late';
  readonly message?: string;
}

/** A record that probably exists. */
interface Witness {
  readonly path: string;
  isOther(answer: AnswerText): boolean;
}

/** Up to three, far from each other, because a person may have deleted a witness together with its neighbours. */
export function pickWitnesses(keys: readonly string[]): string[] {
  return [...new Set([keys[0], keys.at(-1), keys[Math.floor(keys.length / 2)]])].filter((key) => key !== undefined);
}

/**
 * @param paths by key
 */
export async function lookForRecords(
  paths: ReadonlyMap<string, string>,
  witnesses: readonly Witness[],
  reads: Reads,
): Promise<Map<string, Sighting>> {
  const keys = [...paths.keys()];
  let failure: Sighting = { is: 'unproven', message: 'no other record is known to exist' };
  for (const witness of witnesses) {
    const [read] = (await reads.get([witness.path])) as [Read];
    if (read.is === 'found' && witness.isOther(read.line))
      return new Map(
        keys.map((key) => [
          key,
          { is: 'unproven', message: `GET ${witness.path} gives a record with another id; check --id` },
        ]),
      );
    if (read.is === 'found') {
      const own = await reads.get([...paths.values()]);
      return new Map(keys.map((key, at) => [key, sightingOf(own[at]!)]));
    }
    failure = undecided('the GET of another record', read);
    if (read.is === 'blocked' || read.is === 'late') break;
  }
  return new Map(keys.map((key) => [key, failure]));
}

function sightingOf(read: Read): Sighting {
  if (read.is === 'found') return { is: 'found' };
  return read.is === 'missing' ? { is: 'gone' } : undecided('its GET', read);
}

function undecided(what: string, { is, status, message }: Read): Sighting {
  return {
    is: is === 'late' ? 'late' : 'unproven',
    message: `${what}: ${[status, message].filter(Boolean).join(' ')}`,
  };
}
