/** Signs a call as in Standard Webhooks (https://www.standardwebhooks.com). The callbacks of batches are signed in the same way. */
import { createHmac } from 'node:crypto';
import { z } from 'zod';
import { missingSecretCode } from '../../../model/jobs/outcome.ts';
import { credentialType, type FinalCall, filled, type Proof } from '../credential-type.ts';

const secretPrefix = 'whsec_';
const secretRule = 'must be whsec_ and 16 to 64 bytes in base64, as `echo whsec_$(openssl rand -base64 32)` prints';

export const standardWebhooks = credentialType({
  schema: z.strictObject({
    type: z.literal('standard_webhooks').describe('Sluice signs each call as in Standard Webhooks'),
    secret: filled.describe('`whsec_` and 16 to 64 bytes in base64'),
  }),
  header: () => 'webhook-signature',
  check: ({ secret }, checks) => (checks.hasSecret(secret) || isWebhookSecret(secret) ? {} : { secret: secretRule }),
  apply({ secret }, call) {
    if (isWebhookSecret(secret)) return signWebhook(secret, call);
    const error = `the environment variable with the secret of standard_webhooks ${secretRule} (${missingSecretCode})`;
    return { kind: 'not_sent', code: missingSecretCode, error };
  },
});

/** Whether a text is `whsec_` and 16 to 64 bytes in base64. */
export function isWebhookSecret(text: string): boolean {
  const bytes = Buffer.from(text.slice(secretPrefix.length), 'base64');
  const isBase64 = /^whsec_[A-Za-z0-9+/]+={0,2}$/.test(text);
  return isBase64 && bytes.length >= 16 && bytes.length <= 64;
}

export function signWebhook(secret: string, call: Pick<FinalCall, 'body' | 'id' | 'nowMs'>): Proof {
  const id = call.id();
  const timestamp = String(Math.floor(call.nowMs() / 1000));
  const key = secret.slice(secretPrefix.length);
  const signature = createHmac('sha256', Buffer.from(key, 'base64'))
    .update(`${id}.${timestamp}.`)
    .update(call.body ?? '')
    .digest('base64');
  return {
    headers: { 'webhook-id': id, 'webhook-timestamp': timestamp, 'webhook-signature': `v1,${signature}` },
    secrets: [secret, key, signature],
  };
}
