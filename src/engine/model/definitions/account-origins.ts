/** `account_origins`: where the accounts of applications may send calls and token requests. Pure. */
import { z } from 'zod';

const labelPattern = /^[a-z0-9_-]+$/;

export const accountOriginsSchema = z
  .array(
    z
      .string()
      .max(300)
      .refine(
        isOriginPattern,
        'must be an origin such as https://*.example.com, with no path, and * only as a whole label',
      ),
  )
  .max(100)
  .optional()
  .describe(
    'Lets keys with the scope `accounts` manage accounts, if `accounts` is `required`. Their `base_url` and `token_url` must have one of these origins, where `*` stands for one label. May be empty',
  );

/** @param url any text */
export function hasAllowedOrigin(url: string, origins: readonly string[] = []): boolean {
  if (!URL.canParse(url)) return false;
  const { protocol, hostname, port } = new URL(url);
  const labels = hostname.split('.');
  return origins.some((origin) => {
    const allowed = new URL(origin);
    const wanted = allowed.hostname.split('.');
    if (allowed.protocol !== protocol || allowed.port !== port || wanted.length !== labels.length) return false;
    return wanted.every((label, at) => (label === '*' ? labelPattern.test(labels[at]!) : label === labels[at]));
  });
}

function isOriginPattern(text: string): boolean {
  if (!/^https?:\/\/[^/?#@\\\s]+\/?$/i.test(text) || !URL.canParse(text)) return false;
  const { hostname } = new URL(text);
  return hostname.startsWith('[') || hostname.split('.').every((label) => label === '*' || labelPattern.test(label));
}
