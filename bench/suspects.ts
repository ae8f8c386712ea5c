/**
 * `node --import tsx bench/suspects.ts FILE…`: how many successful responses are taken for suspect.
 * It reads the examples of 2xx JSON responses from OpenAPI documents (versions 2 and 3, JSON or YAML), and prints the marked ones
 * and their share. Equal examples count once.
 *
 * The figures in docs/internals/benchmarks.md come from these documents on GitHub:
 * - Adyen/adyen-openapi at aa014f0: Checkout 71, Management 3, Balance Platform 2, Transfers 4
 * - PagerDuty/api-schema at 91a06fb: REST
 * - slackapi/slack-api-specs at bc08db4: Web API
 * - square/connect-api-specification at 5733f66: `api.json`
 * - twilio/twilio-oai at d50069b: all in `spec/json`
 * - XeroAPI/Xero-OpenAPI at e952d0b: Accounting
 * - intercom/Intercom-OpenAPI at 8889625: 2.14
 * - plaid/plaid-openapi at 26f1a05: `2020-09-14.yml`
 * - twilio/sendgrid-oai at dbe0e0d: all in `spec/json`
 * - getsentry/sentry-api-schema at a589a26: the one with resolved references
 */
// cspell:ignore Adyen sendgrid getsentry
import { readFileSync } from 'node:fs';
import { parse } from 'yaml';
import { findSuspect, mayBeSuspect } from '../src/engine/decisions/outcome/suspect.ts';
import { parseJson, valueAt } from '../src/system/json/json-pointer.ts';

type Node = Readonly<Record<string, unknown>>;

const seen = new Set<string>();
const counts = { parsed: 0, marked: 0 };
for (const file of process.argv.slice(2)) {
  const text = readFileSync(file, 'utf8');
  const document = parseJson(text) ?? parse(text, { uniqueKeys: false, maxAliasCount: -1, logLevel: 'error' });
  for (const { operation, status, example } of examplesOf(document)) {
    const json = typeof example === 'string' ? parseJson(example) : example;
    const body = JSON.stringify(json);
    if (typeof json !== 'object' || json === null || seen.has(body)) continue;
    seen.add(body);
    const answer = { status, headers: {}, body: Buffer.from(body) };
    if (mayBeSuspect(answer)) counts.parsed += 1;
    const suspect = findSuspect(answer);
    if (suspect === null) continue;
    counts.marked += 1;
    process.stdout.write(`${operation}  ${suspect.pointer}  ${JSON.stringify(suspect.message.slice(0, 80))}\n`);
  }
}
const share = (count: number) => `${count} (${((100 * count) / Math.max(1, seen.size)).toFixed(1)} %)`;
process.stdout.write(`${seen.size} responses, ${share(counts.parsed)} parsed, ${share(counts.marked)} suspect\n`);

function* examplesOf(document: unknown): Generator<{ operation: string; status: number; example: unknown }> {
  const resolve = (value: unknown): Node => {
    const node = (typeof value === 'object' && value !== null ? value : {}) as Node;
    return typeof node.$ref === 'string'
      ? resolve(valueAt(document, node.$ref.replace(/^[^#]*#?/, '') || '/none'))
      : node;
  };
  const members = (value: unknown) =>
    Object.entries(resolve(value)).map(([name, inner]) => [name, resolve(inner)] as const);
  for (const [path, item] of members(resolve(document).paths)) {
    for (const [method, { responses }] of members(item)) {
      for (const [status, response] of members(responses).filter(([status]) => /^2\d\d$/.test(status))) {
        const types = members(response.content).filter(([type]) => type.includes('json'));
        const examples = [
          resolve(response.examples)['application/json'],
          resolve(response.schema).example,
          ...types.flatMap(([, { example, examples, schema }]) => [
            example,
            resolve(schema).example,
            ...members(examples).map(([, { value }]) => value),
          ]),
        ];
        for (const example of examples)
          yield { operation: `${method.toUpperCase()} ${path}`, status: Number(status), example };
      }
    }
  }
}
