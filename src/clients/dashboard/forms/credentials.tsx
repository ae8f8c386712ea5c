/** Credentials in a form. They are write-only: the page shows their type and their state, and keeps them by default. */
import type { CredentialsState } from '../../library/generated/api-types.ts';
import { State } from '../state.tsx';
import { Field } from './field.tsx';
import { type FormState, forget } from './form.tsx';
import { type Member, memberOf } from './members.ts';
import type { Definition } from './merge.ts';

type Type = CredentialsState['type'];

const pointer = '/credentials';
const keep = '';
export const change = 'change';
const remove = 'remove';
const unchanged = 'as stored';

const tokenUrl: Member = { member: 'token_url', label: 'Token address' };
const client: readonly Member[] = [
  { member: 'client_id', label: 'Client id' },
  { member: 'client_secret', label: 'Client secret', kind: 'secret' },
];
const tokenRequest: readonly Member[] = [
  { member: 'scope', label: 'Scopes', hint: 'Optional. Separate them by spaces.' },
  {
    member: 'client_auth',
    label: 'The id and the secret go into',
    kind: 'choice',
    options: [
      ['basic', 'the Authorization header'],
      ['body', 'the body'],
    ],
  },
  {
    member: 'token_request',
    label: 'Format of the token request',
    kind: 'choice',
    options: [
      ['form', 'form'],
      ['json', 'JSON'],
    ],
  },
  { member: 'header', label: 'Header that carries the token', placeholder: 'authorization' },
  {
    member: 'prefix',
    label: 'Text before the token',
    hint: 'Optional. End it with a space if the API needs one. Type only a space to send no text, not even “Bearer”.',
  },
  { member: 'params', label: 'More parameters', kind: 'json', placeholder: '{ "audience": "…" }' },
];

const types: Record<Type, { readonly title: string; readonly members: readonly Member[] }> = {
  bearer: {
    title: 'Bearer token',
    members: [{ member: 'token', label: 'Token', kind: 'secret', hint: 'Sluice puts “Bearer” before it.' }],
  },
  header: {
    title: 'Token in a header',
    members: [
      { member: 'name', label: 'Header', placeholder: 'authorization' },
      { member: 'value', label: 'Value', kind: 'secret', hint: 'The whole value, with “Bearer” if the API needs it.' },
    ],
  },
  query: {
    title: 'Key in the address',
    members: [
      { member: 'name', label: 'Parameter', hint: 'Its name, such as api_key.' },
      { member: 'value', label: 'Value', kind: 'secret' },
    ],
  },
  body: {
    title: 'Key in the body',
    members: [
      { member: 'fields', label: 'Fields', kind: 'secret_json', hint: 'As JSON, such as { "api_key": "…" }.' },
      {
        member: 'headers',
        label: 'Headers of the login',
        kind: 'secret_json',
        hint: 'A request without a body gets only these, such as { "cookie": "…" }. Write {} if lookups and polls need none.',
      },
    ],
  },
  basic: {
    title: 'User name and password',
    members: [
      { member: 'username', label: 'User name' },
      { member: 'password', label: 'Password', kind: 'secret' },
    ],
  },
  oauth2_client_credentials: { title: 'OAuth client', members: [tokenUrl, ...client, ...tokenRequest] },
  oauth2_refresh_token: {
    title: 'OAuth refresh token',
    members: [
      tokenUrl,
      ...client,
      { member: 'refresh_token', label: 'Refresh token', kind: 'secret' },
      ...tokenRequest,
    ],
  },
  oauth2_jwt_bearer: {
    title: 'OAuth service account',
    members: [
      tokenUrl,
      { member: 'issuer', label: 'Issuer', hint: 'The address of the service account, or the id of the client.' },
      {
        member: 'private_key',
        label: 'Private key',
        kind: 'secret_lines',
        hint: 'An RSA key as PEM, without a passphrase.',
      },
      { member: 'subject', label: 'Subject', hint: 'Optional. The user to act for.' },
      { member: 'audience', label: 'Audience', placeholder: 'the token address' },
      ...client.map((member) => ({ ...member, hint: 'Optional. Few providers want it beside the key.' })),
      ...tokenRequest,
    ],
  },
  aws_sigv4: {
    title: 'AWS access key',
    members: [
      { member: 'access_key_id', label: 'Access key id', kind: 'secret' },
      { member: 'secret_access_key', label: 'Secret access key', kind: 'secret' },
      { member: 'session_token', label: 'Session token', kind: 'secret', hint: 'Only for temporary credentials.' },
      { member: 'region', label: 'Region', hint: 'Such as us-east-1.' },
      { member: 'service', label: 'Service', hint: 'Its signing name, such as s3 or ses.' },
    ],
  },
  standard_webhooks: {
    title: 'Signature of Standard Webhooks',
    members: [
      { member: 'secret', label: 'Signing secret', kind: 'secret', hint: 'It begins with whsec_.' },
      {
        member: 'previous_secret',
        label: 'Previous secret',
        kind: 'secret',
        hint: 'Only while you rotate the secret.',
      },
    ],
  },
};

interface CredentialProps {
  readonly form: FormState;
  readonly stored: CredentialsState | null;
  /** Whether single values can change while the others stay. */
  readonly canPatch: boolean;
}

export function CredentialFields({ form, stored, canPatch }: CredentialProps) {
  const options = [
    [keep, stored === null ? 'None' : 'Keep the stored credentials'],
    ...(stored !== null && canPatch ? [[change, 'Change single values'] as const] : []),
    ...Object.entries(types).map(([type, { title }]) => [type, stored === null ? title : `Replace: ${title}`] as const),
    ...(stored === null ? [] : [[remove, 'Remove them'] as const]),
  ] as const;
  const choice = form.typed.value[pointer];
  return (
    <>
      <Field
        form={form}
        name={pointer}
        label="Credentials"
        kind="choice"
        options={options}
        hint={
          choice === change
            ? 'Fill in only what is new. An empty field keeps its stored value.'
            : 'Sluice stores them encrypted and never shows them again.'
        }
        onChange={() => forget(form, `${pointer}/`)}
      />
      {membersOf(choice, stored).map(({ member, ...look }) => (
        <Field
          key={member}
          form={form}
          name={`${pointer}/${member}`}
          initial={look.options?.[0]?.[0] ?? ''}
          {...look}
        />
      ))}
    </>
  );
}

/** The member `credentials` of a request: undefined to keep them, and without `type` for a PATCH of single values. Throws InvalidInput. */
export function typedCredentials(
  { typed: { value: typed } }: FormState,
  stored: CredentialsState | null = null,
  choice: string = typed[pointer] ?? keep,
): Definition | null | undefined {
  if (choice === keep) return undefined;
  if (choice === remove) return null;
  const type = choice === change ? stored?.type : choice;
  const members = membersOf(choice, stored).flatMap((member) => {
    const name = `${pointer}/${member.member}`;
    const text = typed[name] ?? '';
    if (text === '' && (choice === change || type !== 'basic')) return [];
    // A user name or a password may be empty, or end in a space.
    if (type === 'basic') return [[member.member, text]];
    if (type === 'bearer') return [[member.member, withoutBearer(text)]];
    return [[member.member, member.member === 'prefix' ? text.trimStart() : memberOf(member, text, name)]];
  });
  return { ...(choice !== change && { type }), ...Object.fromEntries(members) };
}

/** A response never shows a header's value. So “Bearer” goes into the type, and a new token gets that word too. */
export function credentialsOfHeader(name: string, value: string): Definition {
  const token = withoutBearer(value);
  const isBearer = name.toLowerCase() === 'authorization' && token !== value;
  return isBearer ? { type: 'bearer', token } : { type: 'header', name, value };
}

function withoutBearer(text: string): string {
  return text.trim().replace(/^bearer\s+/i, '');
}

function membersOf(choice: string | undefined, stored: CredentialsState | null): readonly Member[] {
  if (choice !== change || stored === null) return types[choice as Type]?.members ?? [];
  return types[stored.type].members.map(({ options, ...member }) => ({
    ...member,
    placeholder: unchanged,
    ...(options && { options: [['', unchanged], ...options] }),
  }));
}

/** The values that a provider issues anew. A revoked refresh token is the usual case, so it comes first. */
export function secretsOf({ type }: CredentialsState): Member[] {
  return types[type].members
    .filter(({ kind }) => kind?.startsWith('secret'))
    .sort((a, b) => Number(a.member === 'client_secret') - Number(b.member === 'client_secret'));
}

export function titleOf({ type }: CredentialsState): string {
  return types[type].title;
}

/** The type of stored credentials, and whether their grant still works. */
export function Grant({ of, none }: { readonly of: CredentialsState | null; readonly none: string }) {
  if (of === null) return <span class="soft">{none}</span>;
  const { refused_at, error } = of;
  const title = titleOf(of);
  if (refused_at === null && error === null) return <>{title}</>;
  return (
    <>
      {refused_at === null ? <State is="error" word="no token" /> : <State is="stopped" word="refused" />}
      <span class="under">
        {title}: {error}
      </span>
    </>
  );
}
