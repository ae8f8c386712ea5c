/** Bot filters and firewalls that respond with a 2xx in place of the API. */
// cspell:ignore sgcaptcha Imunify Incapsula sucuri cloudproxy Iinfo SWJIYLWA
import t from 'tap';
import { headersToKeep } from '../../../../../../src/engine/decisions/outcome/answer-headers.ts';
import { findRuling } from '../../../../../../src/engine/decisions/outcome/rules.ts';
import { findSuspect } from '../../../../../../src/engine/decisions/outcome/suspects/suspect.ts';
import { ruleSchema } from '../../../../../../src/engine/model/definitions/rule.ts';
import type { UpstreamAnswer } from '../../../../../../src/engine/model/jobs/outcome.ts';

const answer = (status: number, body: string, headers: object = {}) =>
  ({ status, headers: { 'content-type': 'text/html', ...headers }, body: Buffer.from(body) }) as UpstreamAnswer;
const page = (content: string, headers?: object) => answer(200, `<html>${content}</html>`, headers);
const json = (body: object) => answer(200, JSON.stringify(body), { 'content-type': 'application/json' });

const captcha = '<html><meta http-equiv="refresh" content="0;/.well-known/sgcaptcha/?r=1"></html>';
const denial = 'Access denied by Imunify360 bot-protection. IPs used for automation should be whitelisted';
const rejection = 'The requested URL was rejected. Please consult with your administrator.';
const noScript = 'Please enable JavaScript to view the page content.';
const imperva = (value: string) => `<script src="/_Incapsula_Resource?SWJIYLWA=${value}"></script>`;

const filtered: ReadonlyArray<readonly [name: string, then: string, given: UpstreamAnswer]> = [
  ['SiteGround', 'stop', answer(202, captcha, { 'sg-captcha': 'challenge' })],
  ['AWS WAF', 'stop', answer(202, '', { 'x-amzn-waf-action': 'challenge' })],
  ['Imunify360', 'stop', json({ message: denial })],
  ['SiteGround', 'hold', answer(202, captcha)],
  ['Imunify360', 'hold', page('<h1>Please wait while your request is being verified...</h1>')],
  ['F5', 'hold', page(`<title>Request Rejected</title>${rejection} Your support ID is: 17`)],
  ['Imperva', 'hold', page('<iframe>Request unsuccessful. Incapsula incident ID: 1-7</iframe>')],
  ['Imperva', 'hold', page(imperva('5074a744e2e3d891814e9a2dace20bd4,719d34d31c8e3a6e6fffd425f7e032f3'))],
  ['F5', 'hold', page(`<noscript>${noScript}<br/>Your support ID is: 17.</noscript>`)],
  ['F5', 'hold', page(`${noScript} Your support ID is: 17.`)],
  ['Akamai', 'hold', page('<div id="sec-if-cpt-container" role="main"></div>')],
  ['Sucuri', 'hold', page("<script>var s={},sucuri_cloudproxy_js='',S=''</script>")],
];

const ordinary = [
  answer(202, ''),
  answer(202, '<html><body>Accepted</body></html>'),
  page('<title>Thank you</title><div class="g-recaptcha">Solve the captcha to send another form</div>'),
  page('<title>One moment, please...</title>We are saving your order.'),
  page('<title>Request rejected</title>We have told the applicant.'),
  page('Saved<script src="/_Incapsula_Resource?a=1"></script>', { 'x-iinfo': '1-2' }),
  page('Saved<script src="/cdn-cgi/challenge-platform/scripts/jsd/main.js"></script>', { server: 'cloudflare' }),
  page(`Saved${imperva('719d34d31c8e3a6e6fffd425f7e032f3')}`),
  page(`<noscript>${noScript}</noscript>We have your ticket. Your support ID is: 17.`),
  page('Saved<div id="sec-overlay"><div id="sec-container"></div></div>'),
  page('Saved', { 'x-sucuri-id': '1' }),
  json({ challenge: 'abc' }),
  json({ id: 7, subject: denial, text: captcha + rejection }),
  json({ message: denial, id: 7 }),
];

for (const [name, then, given] of filtered) {
  t.test(`a 2xx of ${name} is suspect, and gets a ${then} rule that matches no ordinary response`, async (t) => {
    const suspect = findSuspect(given);
    t.match(suspect?.message, new RegExp(name));
    const rule = ruleSchema.parse(suspect?.pageRule ?? suspect?.rule);
    t.equal(findRuling([rule], given)?.meaning, then);
    t.same(
      ordinary.filter((other) => findRuling([rule], other) !== null),
      [],
    );
    const kept = JSON.parse(headersToKeep(given, { keep: 'full', headers: [] }) ?? '{}');
    const stored = { ...given, headers: { 'content-type': given.headers['content-type'], ...kept } };
    t.strictSame(findSuspect(stored), suspect, 'the stored response can be judged again');
    t.equal(findSuspect({ ...given, status: 403 }), null);
  });
}

t.test('an ordinary response is not suspect, also behind a filter', async (t) => {
  for (const given of ordinary) t.equal(findSuspect(given), null, given.body.toString());
});
