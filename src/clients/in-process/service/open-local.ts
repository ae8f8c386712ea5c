/** Loads the service only when a run starts it, because its packages take longer to load than the rest of `run`. */
import type { LocalPlan } from '../plan/plan.ts';
import type { LocalOptions } from './start-local.ts';

export async function openLocal(plan: LocalPlan, options: LocalOptions, signal: AbortSignal) {
  return (await import('./start-local.ts')).startLocal(plan, options, signal);
}

/** undefined: there is no database yet. */
export async function readLocal(plan: LocalPlan, say: LocalOptions['say'], signal: AbortSignal) {
  const { hasData, startLocal } = await import('./start-local.ts');
  return hasData(plan) ? startLocal(plan, { onlyReads: true, say }, signal) : undefined;
}
