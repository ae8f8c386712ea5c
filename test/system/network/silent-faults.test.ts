/**
 * A network that drops packets in silence costs seconds, and never the order. Each story has its own network, and mostly waits, so
 * they run side by side. The small size shortens the waits and counts. The full size has the real deadlines, and checks the times.
 */
import t, { type Test } from 'tap';
import { bySize } from '../../support/size.ts';
import { giveUpDuringGap } from './given-up.ts';
import { cannotRun } from './network.ts';
import { followRecordBesideSilentNames, goOnBesideSilentNames } from './silent-names.ts';
import { vanishDuringBatch, vanishDuringClaim } from './vanished-replica.ts';

const gapsInSeconds = bySize<Array<number | undefined>>({ small: [undefined], full: [20, 30, 60] });

const stories: Array<[string, (t: Test) => Promise<void>]> = [
  ...gapsInSeconds.map((seconds): (typeof stories)[number] => [
    `no given-up request arrives after a gap of ${seconds ?? 'a few'} s`,
    (t) => giveUpDuringGap(t, seconds),
  ]),
  ['the others go on if a replica vanishes in a large claim', vanishDuringClaim],
  ['the others go on if a replica vanishes in a large batch', vanishDuringBatch],
  ['known hosts go on while five names get no answer', goOnBesideSilentNames],
  ['a changed record is followed while five names get no answer', followRecordBesideSilentNames],
];

const skip = cannotRun();
t.jobs = stories.length;
for (const [title, story] of stories) t.test(title, { skip, buffered: true }, story);
