/** Errors in a 2xx of plain text, XML or lines of JSON, and the successes that look most like them. */
// cspell:disable
import t from 'tap';
import { findRuling } from '../../../../../../src/engine/decisions/outcome/rules.ts';
import { findSuspect } from '../../../../../../src/engine/decisions/outcome/suspects/suspect.ts';
import { ruleSchema } from '../../../../../../src/engine/model/definitions/rule.ts';
import { html, lines, plain, soap, successes, xml } from './provider-successes.ts';

const answer = (type: string, body: string) => ({
  status: 200,
  headers: { 'content-type': type },
  body: Buffer.from(body),
});

const errors: [type: string, body: string, message: RegExp][] = [
  [plain, 'Rate limit exceeded', /^Rate limit/],
  [plain, 'Too Many Requests', /^Too Many/],
  [plain, 'Monthly SMS limit reached', /^Monthly/],
  [plain, 'Invalid API key', /^Invalid/],
  [html, 'ERR: 301, No credit left', /No credit left/],
  [plain, 'ERROR', /ERROR/],
  [plain, 'Error 17 unknown sender', /unknown sender/],
  [plain, 'The import failed with error 5', /import/],
  [plain, 'ACK=Failure&L_ERRORCODE0=10002', /Failure/],
  [plain, 'Version=3\r\nStatus=ERROR\r\nMessage=No such vendor', /No such vendor/],
  [html, '<br />\n<b>Fatal error</b>:  Uncaught TypeError in /a.php:3', /Uncaught TypeError/],
  [xml, soap('<s:Fault><faultcode>s:Client</faultcode><faultstring>No session</faultstring></s:Fault>'), /No session/],
  [
    xml,
    '<methodResponse><fault><value><struct><member><name>faultCode</name><value><int>4</int></value></member></struct></value></fault></methodResponse>',
    /fault/,
  ],
  [xml, '<ApiResponse Status="ERROR"><Errors><Error Number="101">Bad user</Error></Errors></ApiResponse>', /Bad user/],
  [xml, `<r><error>${' '.repeat(1500)}Bad user</error></r>`, /Bad user/],
  [xml, '<rsp stat="fail"><err code="100" msg="Unknown method"/></rsp>', /Unknown method/],
  [xml, '<Error><Code>InternalError</Code><Message>Try again</Message></Error>', /Try again/],
  [lines, '{"success":true}\n{"success":false,"error":"Bad field"}\n', /Bad field/],
];

t.test('the successes of providers stay plain successes', async (t) => {
  for (const [source, type, body] of successes) t.equal(findSuspect(answer(type, body)), null, source);
});

t.test('a text that counts no errors, or only names a limit, is a plain success', async (t) => {
  for (const body of ['Error: 0', 'Error: none', 'Failed: 0, sent: 3', 'error=0', 'Rate limit: 100', 'Throttle jobCap'])
    t.equal(findSuspect(answer(plain, body)), null, body);
});

t.test('a JSON string, such as a translation in a pack, is data', async (t) => {
  for (const text of ['Error', 'Invalid API key', 'PHP Fatal error: x'])
    t.equal(findSuspect(answer('application/json', JSON.stringify(text))), null, text);
});

t.test('an error is suspect, and its rule holds that response and no success', async (t) => {
  for (const [type, body, message] of errors) {
    const suspect = findSuspect(answer(type, body));
    t.ok(message.test(suspect?.message ?? ''), body);
    if (suspect === null) continue;
    const rules = [ruleSchema.parse(suspect.rule)];
    t.equal(findRuling(rules, answer(type, body))?.meaning, 'hold');
    // A rule cannot ask for a whole body, so this one also finds the word in PayPal's `L_ERRORCODE0`.
    if (body === 'ERROR') continue;
    t.same(
      successes.filter(([, type, body]) => findRuling(rules, answer(type, body)) !== null),
      [],
    );
  }
});

t.test('free text is read only in a 2xx of at most 2 KiB', async (t) => {
  t.ok(findSuspect(answer(plain, 'Error: '.padEnd(2048, 'x'))));
  t.notOk(findSuspect(answer(plain, 'Error: '.padEnd(2049, 'x'))));
  t.notOk(findSuspect({ ...answer(plain, 'Error'), status: 404 }));
});

t.test('lines of JSON and XML are read beyond 2 KiB, also past the part that is stored', async (t) => {
  const good = '{"success":true}\n'.repeat(5_000);
  const imported = answer(plain, `${good}{"success":false,"error":"Bad field"}\n${good}`);
  const { message, rule } = findSuspect(imported) ?? {};
  t.equal(message, 'Bad field');
  t.equal(rule && findRuling([ruleSchema.parse(rule)], imported)?.meaning, 'hold');
  t.ok(findSuspect({ ...imported, body: imported.body.subarray(0, 2_000), uncut: imported.body }));
  t.equal(findSuspect(answer(plain, good)), null);
  const fault = `<s:Fault><faultstring>No session</faultstring><detail>${'at a line '.repeat(900)}</detail></s:Fault>`;
  t.match(findSuspect(answer(xml, soap(fault)))?.message, /No session/);
  t.equal(findSuspect(answer(xml, `<r>${'<note>Error: a word</note>'.repeat(200)}</r>`)), null, 'a document');
  t.equal(findSuspect(answer(xml, `${'<a>'.repeat(20_000)}<error>deep</error>`)), null, 'no stack overflows');
});

t.test('errors that differ in their details make one group', async (t) => {
  const ruleFor = (id: number) => findSuspect(answer(xml, `<r><error>No user ${id}</error></r>`))!.rule;
  t.strictSame(ruleFor(1), ruleFor(2));
});

t.test('the rule for a fault spares a success with the same inner elements', async (t) => {
  const inner = '<s:Code><s:Value>s:Sender</s:Value></s:Code>';
  const rules = [ruleSchema.parse(findSuspect(answer(xml, soap(`<s:Fault>${inner}</s:Fault>`)))?.rule)];
  t.equal(findRuling(rules, answer(xml, soap('<s:Value>sent</s:Value>'))), null);
});

t.test("eBay's success with a warning is suspect, because it lists the warning under Errors", async (t) => {
  t.ok(findSuspect(answer(xml, '<R><Ack>Warning</Ack><Errors><SeverityCode>Warning</SeverityCode></Errors></R>')));
});
