/**
 * Decides how many jobs a worker asks the database for in its next claim. Pure.
 *
 * A worker with 12 free slots asks for 12 jobs. If the calls of a group are fast, it also prefetches jobs, which wait
 * in the worker for a slot. It asks for no job while it lacks memory. It makes no claim at all while 1,024 outcomes are
 * not written. Tickets need no slot.
 */
import type { ClaimRequest, GroupSlots } from '../io/claim/claim-jobs.ts';
import { maxPrefetched } from './prefetch-meter.ts';

/** With so many outcomes that are not written, the worker claims nothing. They fill two writes. */
export const maxUnwritten = 1_024;

export interface Load {
  readonly freeSlots: number;
  /** Free slots that the last claim kept for other groups. They alone are no reason for another claim. */
  readonly keptSlots: number;
  /** For more bodies, and for their responses. */
  readonly hasMemory: boolean;
  readonly unfinished: number;
  readonly unwritten: number;
  /** The most jobs that the worker may have at once, including unwritten outcomes. Usually Infinity. */
  readonly maxJobs: number;
  readonly hasTickets: boolean;
  readonly groups: readonly GroupLoad[];
}

export interface GroupLoad {
  readonly groupId: number;
  readonly slots: number;
  /** How many jobs wait for a slot, and how many should. */
  readonly waiting: number;
  readonly prefetchSize: number;
}

export interface Demand {
  readonly slots: number;
  readonly groups: readonly GroupSlots[];
}

/** null: the worker can take nothing. Tickets need a claim even if the worker can take no job. */
export function nextClaim(load: Load): Demand | null {
  if (load.unwritten >= maxUnwritten) return null;
  return demandJobs(load) ?? (load.hasTickets ? { slots: 0, groups: [] } : null);
}

/**
 * Whether the claim should wait for the next write of outcomes, because that write frees more slots (`settlingSlots`)
 * than are free now.
 *
 * A POST without an idempotency key keeps its slot until its outcome is written. Suppose that 32 of them end together.
 * The first outcome is written alone, and the other 31 follow. A claim for that one slot would cost almost as much as a
 * claim for 32, and the calls would go on in ever smaller waves. Each wait at least doubles the free slots, so few
 * waits follow each other. A claim that also asks for prefetched jobs or tickets never waits, because these need no
 * slot.
 */
export function waitsForWrite(request: ClaimRequest, settlingSlots: number): boolean {
  const needsOnlySlots = request.tickets === undefined && !request.groups?.some(({ prefetch }) => prefetch > 0);
  return needsOnlySlots && settlingSlots > request.slots;
}

/** Prefetches jobs of a group only if half of the prefetched ones are used. */
function demandJobs(load: Load): Demand | null {
  if (!load.hasMemory) return null;
  const slots = Math.min(load.freeSlots, load.maxJobs - load.unfinished - load.unwritten);
  let room = load.maxJobs === Infinity ? maxPrefetched : 0;
  for (const { waiting } of load.groups) room -= waiting;
  const groups = load.groups.map(({ groupId, slots: used, waiting, prefetchSize }) => {
    const prefetch = waiting <= prefetchSize / 2 ? Math.max(0, Math.min(room, prefetchSize - waiting)) : 0;
    room -= prefetch;
    return { groupId, slots: used, prefetch };
  });
  return slots <= load.keptSlots && groups.every(({ prefetch }) => prefetch === 0) ? null : { slots, groups };
}
