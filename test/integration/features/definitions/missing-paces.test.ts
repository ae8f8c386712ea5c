/** The warning for `"pace": "even"` without a rate. The claim is its judge: it appears if a claim under a limit spreads nothing. */

import { join } from 'node:path';
import t, { type Test } from 'tap';
import { checkCommand } from '../../../../src/cli/check.ts';
import { readUpstreamPaces } from '../../../../src/engine/io/windows/read-paces.ts';
import { applyConfigFile } from '../../../../src/features/config-file/apply-config-file.ts';
import { patchDefinition, putDefinition } from '../../../../src/features/definitions/manage-definitions.ts';
import { useClaims } from '../../../support/claims.ts';
import { definitionDependencies } from '../../../support/definitions.ts';
import { testLogger } from '../../../support/log.ts';
import { printedBy } from '../../../support/printed.ts';

const even = { base_url: 'https://api.example.test', idempotency_header: null, pace: 'even' };
const upstreams = ['api'];
const long = { limit: 1200, per: 300, upstreams };
const warning = /^"pace": "even" spreads no call to api, .* second limit .*"per": 60/;

async function setup(t: Test) {
  const claims = await useClaims(t);
  const logged: Array<{ upstream?: string; rate_limit?: string; msg: string }> = [];
  const logger = testLogger('warn', { write: (line) => void logged.push(JSON.parse(line)) });
  return { ...claims, logged, deps: { ...definitionDependencies(claims.database), logger } };
}

t.test('an upstream with a limit is warned of exactly if its claims spread nothing', async (t) => {
  const { deps, addJobs, claim, putQueue } = await setup(t);
  await putQueue('mail', {});
  const cases: Array<[limit: object, usedQueues?: string[]]> = [
    [{ per: 60 }],
    [{ per: 61 }],
    [{ per: 1, algorithm: 'fixed_window' }],
    [{ per: 1, algorithm: 'token_bucket', burst: 5 }],
    [{ algorithm: 'calendar_window', calendar: 'hour' }],
    [{ per: 1, scope: 'process' }],
    [{ per: 60, by_partition: true }],
    [{ per: 300, by_partition: true }],
    [{ per: 60, live_reserve: 0.2 }],
    [{ limit: null, max_in_flight: 5 }],
    [{ per: 60, upstreams: [], queues: ['mail'] }, ['mail']],
    [{ per: 60, upstreams: [], queues: ['mail'] }, ['default']],
    [{ per: 60, upstreams: [], queues: ['mail'] }, ['mail', 'default']],
    [{ per: 60, upstreams: [], queues: ['mail', 'default'] }, ['mail', 'default']],
  ];
  const verdicts = new Set<boolean>();
  for (const [at, [limit, usedQueues = ['default']]] of cases.entries()) {
    const name = `api-${at}`;
    await putDefinition(deps, 'upstreams', name, even);
    await putDefinition(deps, 'rate_limits', name, { ...long, upstreams: [name] });
    await putDefinition(deps, 'rate_limits', 'judged', { limit: 100, upstreams: [name], ...limit });
    for (const queue of usedQueues) await addJobs({ count: 1, upstream: name, queue });
    const { jobs } = await claim(10);
    t.ok(jobs.length > 0);
    const isSpread = (await readUpstreamPaces(deps.database, [name])).length > 0;
    // The pause keeps its other jobs out of the next claims.
    const { warnings } = await patchDefinition(deps, 'upstreams', name, { paused: true });
    t.equal(warnings.length, isSpread ? 0 : 1, JSON.stringify([limit, usedQueues]));
    verdicts.add(isSpread);
  }
  t.equal(verdicts.size, 2, 'both verdicts occur');
});

t.test('the upstream and its limits have the warning until its advice is followed', async (t) => {
  const { deps, logged } = await setup(t);
  const put = async (kind: 'upstreams' | 'rate_limits', name: string, body: object) =>
    (await putDefinition(deps, kind, name, body)).warnings;
  t.same(await put('upstreams', 'api', even), [], 'the limit may still come');
  t.same(await put('rate_limits', 'paused', { ...long, limit: 0 }), []);
  t.same(await put('rate_limits', 'slots', { limit: null, max_in_flight: 2, upstreams }), []);
  t.same(await put('upstreams', 'api', even), []);

  const [message, ...others] = await put('rate_limits', 'long', long);
  t.match(message, new RegExp(warning));
  t.same(others, []);
  t.same(await put('upstreams', 'api', even), [message]);
  t.same((await patchDefinition(deps, 'rate_limits', 'long', { limit: 900 })).warnings, [message]);
  t.same(await put('rate_limits', 'queued', { limit: 9, per: 3600, queues: ['default'] }), [message]);
  t.same(
    logged.map(({ upstream, rate_limit, msg }) => [upstream ?? rate_limit, msg]),
    ['long', 'api', 'long', 'queued'].map((name) => [name, message]),
  );
  t.same(await put('rate_limits', 'slots', { limit: null, max_in_flight: 3, upstreams }), []);
  t.same(await put('upstreams', 'api', { ...even, pace: 'auto' }), []);
  t.same(await put('rate_limits', 'long', long), []);

  t.same(await put('rate_limits', 'minute', { limit: 240, per: 60, upstreams }), []);
  t.same(await put('upstreams', 'api', even), []);
  t.same(await put('rate_limits', 'long', long), []);
  const sized = { limit: null, per: 60, by_partition: true, upstreams };
  await put('rate_limits', 'minute', sized);
  t.same(await put('upstreams', 'api', even), [], 'the sizes of accounts can give the rate');
});

t.test('a config file and sluice check judge all definitions together', async (t) => {
  const { deps, logged } = await setup(t);
  const file = {
    upstreams: { api: even, spread: even },
    rate_limits: {
      long: { ...long, upstreams: ['api', 'spread'] },
      minute: { limit: 9, per: 60, upstreams: ['spread'] },
    },
  };
  await applyConfigFile(deps, file);
  t.same(
    logged.map(({ upstream, rate_limit }) => upstream ?? rate_limit),
    ['api', 'long'],
  );
  const { msg } = logged[0]!;
  t.match(msg, new RegExp(warning));

  const path = join(t.testdir({ 'sluice.json': JSON.stringify(file, null, 1) }), 'sluice.json');
  const printed = await printedBy(t, () => checkCommand().parseAsync([path], { from: 'user' }));
  t.same(
    [...printed.matchAll(/(\/\S+) warning: (.*) \(line \d+\)$/gm)].map((found) => found.slice(1)),
    [
      ['/upstreams/api/pace', msg],
      ['/rate_limits/long/limit', msg],
    ],
  );
});
