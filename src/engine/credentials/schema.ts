/** The credentials of an upstream or an account, as a PUT gives them. The checks that need more than the shape are in `check-credentials.ts`. */

import { z } from 'zod';
import { rightForm } from '../../system/json/schema-issues.ts';
import { maxFieldLength } from '../../system/request/request-rules.ts';

const text = z.string().max(maxFieldLength);
const filled = text.min(1);
/** Longer than the header names of all known APIs. */
const headerName = z.string().min(1).max(256);
const maxParams = 32;

const oauthFields = {
  token_url: filled.describe('The token endpoint. The same addresses are allowed as for `base_url`'),
  client_id: filled.describe('The id of the OAuth client'),
  client_auth: z
    .enum(['basic', 'body'])
    .default('basic')
    .describe('Where the token request has the id and the secret: in its Authorization header, or in its body'),
  token_request: z.enum(['form', 'json']).default('form').describe('The format of the body of the token request'),
  params: z
    .record(filled, text)
    .refine((params) => Object.keys(params).length <= maxParams, `must have at most ${maxParams} members`)
    .default({})
    .describe('More parameters of the token request, such as `audience`'),
  header: headerName.default('authorization').describe('The header that carries the access token'),
  prefix: text
    .optional()
    .describe('The text before the token, with its space. Default: `Bearer ` in `authorization`, and else none'),
  scope: text.optional().describe('The scopes to ask for, separated by spaces'),
};

const kinds = [
  z.strictObject({
    type: z.literal('header').describe('A header with a fixed value'),
    name: headerName.default('authorization').describe('The name of the header'),
    value: filled.describe('Its whole value, such as `Bearer …`'),
  }),
  z.strictObject({
    type: z.literal('bearer').describe('A fixed token in the Authorization header (RFC 6750)'),
    token: filled.describe('The token, without `Bearer`'),
  }),
  z.strictObject({
    type: z.literal('query').describe('A parameter of the URL with a fixed value'),
    name: headerName.describe('The name of the parameter'),
    value: filled.describe('Its value, not percent-encoded'),
  }),
  z.strictObject({
    type: z.literal('basic').describe('HTTP Basic authentication (RFC 7617)'),
    username: text.describe('The user name, without a colon'),
    password: text.describe('The password; empty if the API takes its key as the user name'),
  }),
  z.strictObject({
    type: z.literal('oauth2_client_credentials').describe('Sluice fetches access tokens with the secret of a client'),
    ...oauthFields,
    client_secret: filled.describe('The secret of the OAuth client'),
  }),
  z.strictObject({
    type: z.literal('oauth2_refresh_token').describe('Sluice fetches access tokens with a refresh token'),
    ...oauthFields,
    client_secret: text.optional().describe('The secret of the OAuth client; a public client has none'),
    refresh_token: filled.describe('The refresh token. If the provider rotates it, Sluice stores the new one'),
  }),
  z.strictObject({
    type: z.literal('oauth2_jwt_bearer').describe('Sluice fetches access tokens with a signed assertion (RFC 7523)'),
    ...oauthFields,
    issuer: filled.describe('The claim `iss`: the address of a service account, or the id of a client'),
    private_key: filled.describe('The RSA key that signs the assertion with RS256, as PEM without a passphrase'),
    subject: filled.optional().describe('The claim `sub`: the user to act for'),
    audience: filled.optional().describe('The claim `aud`. Default: `token_url`'),
    client_id: filled.optional().describe('The id of the OAuth client, if the provider wants it beside the assertion'),
    client_secret: filled.optional().describe('The secret of that client'),
  }),
] as const;

const types = kinds.map(({ shape }) => shape.type.value).join(', ');

export const credentialsSchema = z
  .discriminatedUnion('type', kinds, {
    error: rightForm(`{"type": "bearer", "token": "…"}, and the types are ${types}`),
  })
  .describe('Stored encrypted, and never returned. Any text can be a secret: `${NAME}`');

export type Credentials = z.output<typeof credentialsSchema>;
export type OAuthCredentials = Extract<Credentials, { token_url: string }>;
export type JwtCredentials = Extract<Credentials, { type: 'oauth2_jwt_bearer' }>;

export function isOAuth(credentials: Credentials): credentials is OAuthCredentials {
  return 'token_url' in credentials;
}

/** Each text in them, with its path. */
export function textsOf(credentials: Credentials): Array<[path: string[], text: string]> {
  return Object.entries(credentials).flatMap(([field, value]): [string[], string][] =>
    typeof value === 'object'
      ? Object.entries<string>(value).map(([name, text]) => [[field, name], text])
      : [[[field], value ?? '']],
  );
}

/** The header that carries them, in lower case; empty: the URL carries them. */
export function headerNameOf(credentials: Credentials): string {
  if (credentials.type === 'query') return '';
  if (credentials.type === 'basic' || credentials.type === 'bearer') return 'authorization';
  return (isOAuth(credentials) ? credentials.header : credentials.name).toLowerCase();
}
