/**
 * Refuses a live call if its caller means another organisation than Sluice would use. Suppose that the caller sends
 * `Stripe-Account: acct_1`, but its account in Sluice has `Stripe-Account: acct_2`. If Sluice replaced the header, as
 * it does for a credential, the caller's data would go to the wrong organisation. So the call is not sent, and the
 * error names the header.
 */
import { selectsOrganisation } from '../../../system/request/organisation-header.ts';
import type { NotSent } from '../credentials/fill-secrets.ts';
import { longEnough, redactText } from '../credentials/redact-secrets.ts';

export const otherOrganisationCode = 'other_organisation';

type Headers = Readonly<Record<string, string>>;

/** null: the call may be sent. An empty header selects nothing. The message has no value, because that may be a secret. */
export function refuseOtherOrganisation(
  ofCaller: Headers,
  toSend: Headers,
  secrets: readonly string[],
): NotSent | null {
  for (const [name, value] of Object.entries(ofCaller)) {
    if (value === '' || value === toSend[name] || !selectsOrganisation(name)) continue;
    if (isRedactedForm(value, toSend[name]!, secrets)) continue;
    const error = `the header ${name} differs from the one that the upstream or account sends; leave it out, or name the right account in Sluice-Partition-Key`;
    return { kind: 'not_sent', code: otherOrganisationCode, error };
  }
  return null;
}

/**
 * If the organisation's id is a secret, Sluice redacts it in responses. An SDK may send that redacted id back, and then
 * means the same organisation. The number of asterisks is ignored, because it differs between headers and bodies.
 */
function isRedactedForm(given: string, value: string, secrets: readonly string[]): boolean {
  const shortened = (text: string) => text.replace(/\*{2,}/g, '**');
  return shortened(given) === shortened(redactText(value, longEnough(secrets)));
}
