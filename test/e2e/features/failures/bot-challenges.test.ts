/** A bot filter that refuses calls with a 4xx: the group names it, and its rule makes the jobs wait. */
import { createServer } from 'node:http';
import t from 'tap';
import { failureRuleAdvice } from '../../../../src/clients/commands/rule-advice.ts';
import type { BatchProgress, FailureGroups } from '../../../../src/clients/library/generated/api-types.ts';
import { eventually } from '../../../support/eventually.ts';
import { listen } from '../../../support/listen.ts';
import { expectError } from '../../../support/log.ts';
import { containing } from '../../../support/patterns.ts';
import { useStage } from '../../engine/decisions/targets/cases-stage.ts';

for (const [name, status, header] of [
  ['Cloudflare', 403, { 'cf-mitigated': 'challenge' }],
  ['Vercel', 403, { 'x-vercel-mitigated': 'challenge' }],
  ['AWS WAF', 405, { 'x-amzn-waf-action': 'captcha' }],
] as const) {
  t.test(`the failures behind ${name} get a stop rule, and succeed once it lets the calls through`, async (t) => {
    let isBlocked = true;
    const server = createServer(({ url }, response) => {
      if (url === '/own') response.writeHead(status).end('<title>Wait</title>');
      else if (isBlocked) response.writeHead(status, header).end('<title>Wait</title>');
      else response.end('{}');
    });
    const stage = await useStage(t, `http://127.0.0.1:${await listen(t, server)}`);
    const paths = ['/a', '/b', '/c', '/own'];
    const items = paths.map((path, at) => ({ idempotency_key: `call-${at}`, upstream: 'api', path }));
    await stage.work();
    const batchId = (await stage.post({ items })).body.batch_id;
    const path = `/v1/batches/${batchId}`;
    const post = (action: string, payload = {}) =>
      stage.app.app.inject({ method: 'POST', url: `${path}/${action}`, payload });
    await stage.completed(batchId);

    const [group, own] = (await stage.get<FailureGroups>(`${path}/failures`)).body.items;
    const rule = { status, header, then: 'stop' };
    t.equal(group!.jobs, 3);
    t.match(group!.message, containing(name));
    t.match(group!.advice, containing(JSON.stringify(rule)));
    t.strictSame(group!.rule, rule);
    t.has(own, { jobs: 1, message: 'Wait', rule: null }, "the API's own refusal");
    const printed = failureRuleAdvice(group!, { batchId, isLocal: true }).join('\n');
    t.match(printed, containing(`--rule '${JSON.stringify(rule)}'`));
    t.notMatch(printed, /too soon|slow down|Retry-After/);

    expectError(t, /their lane stops/);
    await stage.putApi({ rules: [group!.rule] });
    t.equal((await post('judge')).statusCode, 200);
    t.equal((await post('retry', { filter: { like_job: group!.job_id } })).json().retried, 3);
    const heldBy = async () => (await stage.get<BatchProgress>(path)).body.held_by;
    await eventually('the stop', async () => (await heldBy()) !== null);
    t.match((await heldBy())?.message, containing(name));

    isBlocked = false;
    await post('resume');
    t.has(await stage.completed(batchId), { jobs: { succeeded: 3, failed: 1 } });
  });
}
