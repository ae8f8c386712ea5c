/** Gives live calls their tickets, as src/engine/io/live/tickets.ts would. A caller makes one call, and never repeats it. */
import type { Database } from '../../../../src/db/database.ts';
import { refusalOf } from '../../../../src/engine/io/live/ticket-refusal.ts';
import { postTickets, readProspects } from '../../../../src/engine/io/live/ticket-store.ts';
import type { Fleet } from '../fleet.ts';
import type { Job } from './history.ts';

const checkMs = 25;
const waitMs = 5000;

export async function callLive(
  database: Database,
  fleet: Fleet,
  job: Job,
  onRefusal: (cause: string) => void,
): Promise<void> {
  const { id, of } = job;
  const { tenant, queue, upstream, routedFrom, partitionKey = null, cost = 1, worker: nth = 0 } = of;
  const worker = fleet.workers[nth]!;
  const ticket = { id, epoch: 1, tenant, queue, upstream, routedFrom, partitionKey, cost, costs: null };
  await postTickets(database, { added: [ticket], renewed: [], withdrawn: [] }, 2 * waitMs);
  worker.tickets.add(id);
  const withdraw = async (): Promise<void> => {
    if (!worker.tickets.delete(id)) return;
    await postTickets(database, { added: [], renewed: [], withdrawn: [id] }, 0);
    job.end = { state: 'refused', atMs: fleet.nowMs };
    fleet.note(`${job.name} is refused`);
    fleet.notify();
  };
  fleet.after(checkMs, async () => {
    if (!worker.tickets.has(id)) return;
    const { refusal, isCertain } = refusalOf((await readProspects(database, [id])).get(id)!, waitMs);
    if (!isCertain) return fleet.after(waitMs, withdraw);
    onRefusal(refusal.cause);
    await withdraw();
  });
}
