/**
 * Several tables write to the same records, through `submit` and `run`, while earlier calls wait, run, fail or lose
 * their responses. The API's records judge: no write is lost, no older value lands last, and no POST or note is doubled.
 * A row is excused only if the API refuses it, or if its command has named it and exited with an error.
 *
 * FUZZ_SEED is the first seed, and FUZZ_RUNS the number of seeds.
 */
import { isDeepStrictEqual as isSame } from 'node:util';
import t, { type Test } from 'tap';
import { seed as firstSeed } from '../support/seed.ts';
import { bySize } from '../support/size.ts';
import { startRecordsApi } from '../support/tables/model-api.ts';
import { judge, judgeNoteOrder } from '../support/tables/model-judge.ts';
import { Person } from '../support/tables/model-person.ts';
import { tasksByTurn } from '../support/tables/model-tasks.ts';
import { localRuns, startTableService } from '../support/tables/senders.ts';
import { Dice } from '../system/simulation/dice.ts';

const seeds = Number(process.env.FUZZ_RUNS ?? bySize({ small: 8, full: 300 }));
const steps = 5;
/** Each local run starts a service, so few seeds have them. */
const localEvery = 13;
const addUpstream = await startTableService();
const rows = { all: 0, due: 0 };

t.test('the records end right', async (t) => {
  // A seed mostly waits for retries.
  t.jobs = 4;
  const all = Array.from({ length: seeds }, (_, nth) => firstSeed + nth);
  await Promise.all(all.map((seed) => t.test(`seed ${seed}`, (t) => play(t, seed))));
  t.ok(rows.due > rows.all / 3, `reports do not excuse every row: ${rows.due} of ${rows.all} are due`);
});

async function play(t: Test, seed: number) {
  const dice = new Dice(seed);
  const isLocal = seed % localEvery === 0;
  const task = dice.pick(tasksByTurn[seed % tasksByTurn.length]!.filter(({ isSentOnce }) => !(isLocal && isSentOnce)));
  // Without idempotency keys, a fault holds a POST. One call in seven has none, so that each retry ends.
  const hasKeys = task.effect !== 'creates' || task.hidesId || dice.next() < 0.5;
  const faults = dice.several(6, 6, () => (isLocal ? 'none' : dice.pick(['none', 'none', 'none', 'error', 'lost'])));
  const api = await startRecordsApi(t, task, ['none', ...faults]);
  const definition = {
    retry: { base_ms: 100, cap_ms: 100 },
    ...(hasKeys ? { idempotency_header: 'Idempotency-Key' } : { on_unknown: 'hold' }),
  };
  const place = isLocal
    ? { runLocally: await localRuns(t, api.url) }
    : { service: await addUpstream(t, api.url, definition) };
  const person = new Person(task, dice, api, place);
  await person.work(steps);

  const { wishes, batches, deadEnds, story } = person;
  const broken = [...judge(task, wishes, api.applied), ...deadEnds.map((said) => `dead end: ${said}`)];
  if (task.effect === 'notes' && task.method !== 'POST' && !isLocal)
    broken.push(...judgeNoteOrder(wishes, api.applied));
  // A corrected POST replaces its failed call unasked.
  for (const [id, writes] of task.effect === 'creates' ? [] : batches) {
    const missing = writes.find((write) => !api.applied.some((each) => isSame(each, write)));
    if (missing && (await place.service!.client.getBatch(id)).conclusion === 'success')
      broken.push(`false success: a batch lacks ${JSON.stringify(missing)}`);
  }
  rows.all += wishes.length;
  rows.due += wishes.filter(({ isDue }) => isDue).length;
  const title = `${task.method} ${task.path} ${task.effect}${isLocal ? ', without a service' : ''}`;
  if (!t.strictSame(broken, [], title)) t.comment([`seed ${seed}`, ...broken, ...story].join('\n'));
}
