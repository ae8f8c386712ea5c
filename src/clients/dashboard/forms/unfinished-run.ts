/**
 * Lets the first run go on after a reload. Its first step stores the API, and its second step the quota. In between, the entry of
 * the browser's history notes the names of the stored definitions, and what was typed. It notes no token and no header.
 */

import type { Preset } from '../../library/generated/api-types.ts';
import { ignoreNotFound } from '../../library/not-found.ts';
import { call } from '../api.ts';
import { pathOf, rateLimits, upstreams } from './definitions.ts';
import type { FormState } from './form.tsx';
import type { Definition } from './merge.ts';
import type { Stored } from './store-plan.ts';

type Typed = FormState['typed']['value'];

interface Note {
  readonly upstreams: readonly string[];
  readonly limits: readonly string[];
  readonly preset: string | undefined;
  readonly typed: Typed;
}

export function noteUnfinished(stored: Stored, typed: Typed): void {
  const isSecret = (field: string) => /^\/(headers\/|credentials\/(?!name$))/.test(field);
  const firstRun: Note = {
    upstreams: [...stored.upstreams.keys()],
    limits: [...stored.limits.keys()],
    preset: stored.preset?.name,
    typed: Object.fromEntries(Object.entries(typed).filter(([field]) => !isSecret(field))),
  };
  history.replaceState({ firstRun }, '');
}

export function noteFinished(): void {
  history.replaceState(null, '');
}

/** undefined: no run is unfinished, or one of its definitions has been deleted. */
export async function readUnfinished(
  presets: readonly Preset[],
): Promise<{ readonly stored: Stored; readonly typed: Typed } | undefined> {
  const note: Note | undefined = history.state?.firstRun;
  if (note === undefined) return undefined;
  try {
    const stored = {
      upstreams: await readEach(upstreams, note.upstreams),
      limits: await readEach(rateLimits, note.limits),
      preset: presets.find(({ name }) => name === note.preset),
    };
    return { stored, typed: note.typed };
  } catch (error) {
    return ignoreNotFound(error);
  }
}

async function readEach(collection: string, names: readonly string[]): Promise<Map<string, Definition>> {
  const read = async (name: string) => [name, await call<Definition>('GET', pathOf(collection, name))] as const;
  return new Map(await Promise.all(names.map(read)));
}
