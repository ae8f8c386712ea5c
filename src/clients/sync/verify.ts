/** Reads the list again after the calls, and after a pause while it shows new trouble. */
import type { Clock } from '../../system/clock.ts';
import type { List } from './list/list.ts';
import type { Run } from './run.ts';

/** A list can lag behind the calls, as a search index does. */
const lagPausesMs = [5_000, 20_000];

/** @param play takes the steps that a reading allows, and says whether it has made or awaited a call */
export async function verify(
  { rounds, view, deadline, service }: Run,
  list: List,
  play: () => Promise<boolean>,
  clock: Clock,
): Promise<void> {
  const earlierMarks = new Map(rounds.marks);
  const pausesMs = [...lagPausesMs];
  while (true) {
    const reading = await list.readLater(rounds.marks);
    if (reading === undefined) return;
    rounds.takeReading(reading);
    if (deadline.hasPassed()) return;
    if (await play()) continue;
    const mayLag = [...rounds.marks].some(([key, mark]) => earlierMarks.get(key) !== mark);
    if (!mayLag || pausesMs.length === 0) return;
    view.say(`The list does not show all changes. It may lag, so it is read again in ${pausesMs[0]! / 1000} s.`);
    await clock.sleep(pausesMs.shift()!, service.signal);
  }
}
