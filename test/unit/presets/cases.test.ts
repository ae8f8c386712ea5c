/** Runs the table of cases of each preset through the engine's decision. `responses.test.ts` runs a few through a worker. */
import t from 'tap';
import { presetNames } from '../../../src/features/definitions/presets.ts';
import { definitionsOf } from '../../support/api-presets.ts';
import { upstream } from '../../support/claimed-job.ts';
import { caseTables, judgeCase, presetCases } from '../../support/preset-cases.ts';

const tables = caseTables();

t.test('every preset has a table', async (t) => {
  t.strictSame(
    tables.map(({ preset }) => preset),
    presetNames(),
  );
});

for (const { preset, fewer, cases } of tables) {
  t.test(preset, async (t) => {
    t.equal(cases.length < 8, fewer !== undefined, 'it has eight cases, or else says why it has fewer');
    for (const each of cases) {
      const { result, waitMs } = judgeCase(each);
      t.equal(result, each.then, `after ${each.when}, the job is ${each.then}`);
      if (each.wait_ms !== undefined) t.equal(waitMs, each.wait_ms, `after ${each.when}, it waits ${each.wait_ms} ms`);
    }
  });
}

t.test('no rule spends attempts on a response that is a throttle without the preset', async (t) => {
  for (const each of presetCases().filter(({ then }) => then === 'retried')) {
    const withWait = { ...each, headers: { ...each.headers, 'retry-after': '1' } };
    for (const form of [withWait, { ...withWait, status: 503 }, { ...each, status: 429 }]) {
      if (judgeCase(form, upstream()).result !== 'throttled') continue;
      t.equal(judgeCase(form).result, 'throttled', `${each.preset}: ${each.when}, as a ${form.status}`);
    }
  }
});

t.test('both upstreams of GitHub have the same rules', async (t) => {
  const { upstreams } = definitionsOf('github');
  t.strictSame(upstreams['github-content']!.rules, upstreams.github!.rules);
});
