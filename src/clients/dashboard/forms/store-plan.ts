/**
 * Stores the definitions of the first run. It notes each write at once, so the user can repeat a step after a failure. It replaces
 * or deletes only definitions that this first run has created.
 */

import type { Signal } from '@preact/signals';
import type { Preset, RateLimit, Upstream } from '../../library/generated/api-types.ts';
import { ignoreNotFound } from '../../library/not-found.ts';
import { shownTenant } from '../access.ts';
import { call } from '../api.ts';
import { namesIn, readAll } from '../read-page.ts';
import { pathOf, rateLimits, type Saved, upstreams } from './definitions.ts';
import { InvalidInput } from './form.tsx';
import type { Definition } from './merge.ts';
import type { Plan } from './plan.ts';

export interface Stored extends Plan {
  readonly preset?: Preset | undefined;
  /** About the upstreams, under their limits. */
  readonly warnings?: readonly string[];
}

type Kind = keyof Plan;

const collections = { upstreams, limits: rateLimits };

export function mainName(plan: Plan): string | undefined {
  return [...plan.upstreams.keys()][0];
}

/** @param isCorrection the plan is for the same API and name as the stored one, whose credentials and limits stay */
export async function storePlan(
  stored: Signal<Stored>,
  plan: Plan,
  preset: Preset | undefined,
  isCorrection: boolean,
): Promise<void> {
  for (const kind of ['upstreams', 'limits'] as const) {
    const names = await namesIn(collections[kind]);
    const taken = names.find((name) => plan[kind].has(name) && !stored.value[kind].has(name));
    if (taken === undefined) continue;
    const message = `${kind === 'limits' ? 'A limit' : 'An upstream'} “${taken}” exists already. Choose another name, or change it and its quota under APIs and Limits.`;
    throw new InvalidInput({ pointer: '/name', message });
  }
  // A deleted API leaves its limits, and they would bind beside the new quota.
  for await (const limit of readAll<RateLimit>(rateLimits)) {
    if (!limit.upstreams.some((name) => plan.upstreams.has(name) && !stored.value.upstreams.has(name))) continue;
    const message = `The limit “${limit.name}” still covers an earlier API of this name. Choose another name, or change or delete that limit under Limits.`;
    throw new InvalidInput({ pointer: '/name', message });
  }
  const kept = new Map<string, Definition>();
  for (const name of stored.value.upstreams.keys()) kept.set(name, await restrictionsOf(name));
  if (!isCorrection) {
    // An upstream that has jobs cannot be deleted, and must then keep its limits.
    for (const name of stored.value.upstreams.keys()) await remove(stored, 'upstreams', name);
    for (const name of stored.value.limits.keys()) await remove(stored, 'limits', name);
    stored.value = { ...stored.value, preset };
  }
  const tenants = [shownTenant.value];
  for (const [name, body] of plan.upstreams)
    await put(stored, 'upstreams', name, { ...body, tenants, ...kept.get(name) });
  for (const [name, body] of plan.limits) if (!stored.value.limits.has(name)) await put(stored, 'limits', name, body);
}

/** An operator may have paused the upstream or named its tenants after the first try. Deleting it would undo both. */
async function restrictionsOf(upstream: string): Promise<Definition> {
  const stored = await call<Upstream>('GET', pathOf(upstreams, upstream)).catch(ignoreNotFound);
  return stored === undefined ? {} : { ...(stored.paused && { paused: true }), tenants: stored.tenants };
}

export async function put(stored: Signal<Stored>, kind: Kind, name: string, body: Definition): Promise<void> {
  const definition = await call<Definition>('PUT', pathOf(collections[kind], name), { body });
  stored.value = { ...stored.value, [kind]: new Map(stored.value[kind]).set(name, definition) };
}

/** Call it when the limits are stored, because the warnings depend on them. Unless `isEven`, the pace of the plan applies. */
export async function storePace(stored: Signal<Stored>, isEven: boolean): Promise<void> {
  const warnings: string[] = [];
  for (const [name, { pace }] of stored.value.upstreams) {
    const saved = await call<Saved>('PATCH', pathOf(upstreams, name), { body: { pace: isEven ? 'even' : pace } });
    warnings.push(...(saved.warnings ?? []));
  }
  stored.value = { ...stored.value, warnings: [...new Set(warnings)] };
}

export async function remove(stored: Signal<Stored>, kind: Kind, name: string): Promise<void> {
  await call('DELETE', pathOf(collections[kind], name));
  stored.value = { ...stored.value, [kind]: new Map([...stored.value[kind]].filter(([each]) => each !== name)) };
}
