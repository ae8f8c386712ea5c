import t from 'tap';
import { bySize } from '../../support/size.ts';
import { drawRecorded } from './recording/draw.ts';
import { firstDifference } from './recording/files.ts';
import { Simulation } from './simulation.ts';

t.test('two recordings of a seed agree, whatever has run before them', async (t) => {
  const simulation = await Simulation.open(t);
  const record = (seed: number) => simulation.record(drawRecorded(seed));
  const recordings = new Map<number, readonly string[]>();
  for (const seed of bySize({ small: [2, 3], full: [2, 3, 4, 5] })) recordings.set(seed, await record(seed));
  for (const [seed, first] of [...recordings].reverse()) {
    t.match(first.at(-1), /^ended/);
    t.equal(firstDifference(first, await record(seed)), null, `seed ${seed}`);
  }
  for (const mark of ['"isSmall":true', '"step":"probe"', '"step":"pack"'])
    t.ok(recordings.get(2)!.join().includes(mark), `a claim has ${mark}`);
  t.match(firstDifference(recordings.get(2)!, recordings.get(3)!), /^claim \d+\n/, 'other seeds differ');
});
