/** The checks of an upstream's `tls`, as PUT (without the secrets' values) and `sluice check` (with them) run them. */
import t from 'tap';
import { upstreamIssues } from '../../../../../src/engine/decisions/definitions/check-upstream.ts';
import type { Tls } from '../../../../../src/engine/decisions/definitions/pem-issues.ts';
import { createAuthority } from '../../../../support/certificates.ts';

const authority = createAuthority();
const { ca } = authority;
const { cert, key } = authority.issue('client');
const values: Record<string, string> = { CA: ca, CERT: cert, KEY: key, OTHER: authority.issue('other').key };
const secrets = new Set([...Object.keys(values), 'UNSET']);
const secret = (name: string) => `\${${name}}`;

function issuesOf(tls: Tls, readSecret?: (name: string) => string | undefined): string[] {
  const issues = upstreamIssues({ tls }, { secrets, readSecret });
  if (/MI[GI]/.test(JSON.stringify(issues))) throw new Error('a message repeats a PEM text');
  return issues.map(({ pointer, code }) => `${pointer} ${code}`);
}

t.test('certificates may be text or secrets, and a key only a secret', async (t) => {
  t.same(issuesOf({ ca, cert, key: secret('KEY') }), []);
  t.same(issuesOf({ ca: secret('CA'), cert: secret('CERT'), key: secret('UNSET') }), []);
  t.same(issuesOf({ cert, key }), ['/tls/key invalid']);
  t.same(issuesOf({ cert: `${cert}${key}`, key: secret('KEY') }), ['/tls/cert invalid']);
  t.same(issuesOf({ ca: '/etc/ca.pem' }), ['/tls/ca invalid']);
  t.same(issuesOf({ ca: secret('STRANGER') }), ['/tls/ca secret_not_allowed']);
  t.same(issuesOf({ cert }), ['/tls/key invalid']);
  t.same(issuesOf({ key: secret('KEY') }), ['/tls/cert invalid']);
});

t.test('secrets that can be read are checked too', async (t) => {
  const check = (tls: Tls) => issuesOf(tls, (name) => values[name]);
  t.same(check({ ca: secret('CA'), cert: secret('CERT'), key: secret('KEY') }), []);
  t.same(check({ cert, key: secret('UNSET') }), ['/tls/key missing_environment_variable']);
  t.same(check({ cert, key: secret('OTHER') }), ['/tls/key invalid']);
  t.same(check({ ca: secret('KEY') }), ['/tls/ca invalid']);
});
