/** Credentials in a form. They are write-only: the page shows their type and their state, and keeps them by default. */
import type { CredentialsState } from '../../client/api-types.ts';
import { State } from '../state.tsx';
import { Field } from './field.tsx';
import { type FormState, forget } from './form.tsx';
import { type Member, memberOf } from './members.ts';
import type { Definition } from './merge.ts';

type Type = CredentialsState['type'];

const pointer = '/credentials';
const keep = '';
const remove = 'remove';

const client: readonly Member[] = [
  { member: 'token_url', label: 'Token address' },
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
      ['', 'the Authorization header'],
      ['body', 'the body'],
    ],
  },
  {
    member: 'token_request',
    label: 'Format of the token request',
    kind: 'choice',
    options: [
      ['', 'form'],
      ['json', 'JSON'],
    ],
  },
  { member: 'header', label: 'Header that carries the token', placeholder: 'authorization' },
  { member: 'params', label: 'More parameters', kind: 'json', placeholder: '{ "audience": "…" }' },
];

const types: Record<Type, { readonly title: string; readonly members: readonly Member[] }> = {
  header: {
    title: 'Token in a header',
    members: [
      { member: 'name', label: 'Header', placeholder: 'authorization' },
      { member: 'value', label: 'Value', kind: 'secret', hint: 'The whole value, with “Bearer” if the API needs it.' },
    ],
  },
  basic: {
    title: 'User name and password',
    members: [
      { member: 'username', label: 'User name' },
      { member: 'password', label: 'Password', kind: 'secret' },
    ],
  },
  oauth2_client_credentials: { title: 'OAuth client', members: [...client, ...tokenRequest] },
  oauth2_refresh_token: {
    title: 'OAuth refresh token',
    members: [...client, { member: 'refresh_token', label: 'Refresh token', kind: 'secret' }, ...tokenRequest],
  },
};

export function CredentialFields({
  form,
  stored,
}: {
  readonly form: FormState;
  readonly stored: CredentialsState | null;
}) {
  const options = [
    [keep, stored === null ? 'None' : 'Keep the stored credentials'],
    ...Object.entries(types).map(([type, { title }]) => [type, stored === null ? title : `Replace: ${title}`] as const),
    ...(stored === null ? [] : [[remove, 'Remove them'] as const]),
  ] as const;
  return (
    <>
      <Field
        form={form}
        name={pointer}
        label="Credentials"
        kind="choice"
        options={options}
        hint="Sluice stores them encrypted and never shows them again."
        onChange={() => forget(form, `${pointer}/`)}
      />
      {types[form.typed.value[pointer] as Type]?.members.map(({ member, ...look }) => (
        <Field key={member} form={form} name={`${pointer}/${member}`} {...look} />
      ))}
    </>
  );
}

/** The member `credentials` of a PUT: undefined to keep them. Throws InvalidInput. */
export function typedCredentials({ typed: { value: typed } }: FormState): Definition | null | undefined {
  const type = typed[pointer] ?? keep;
  if (type === keep) return undefined;
  if (type === remove) return null;
  const members = types[type as Type].members.map((member) => {
    const name = `${pointer}/${member.member}`;
    const text = typed[name] ?? '';
    // A user name or a password may be empty, or end in a space.
    return [member.member, type === 'basic' ? text : memberOf(member, text, name)];
  });
  return { type, ...Object.fromEntries(members) };
}

/** The type of stored credentials, and whether their grant still works. */
export function Grant({ of, none }: { readonly of: CredentialsState | null; readonly none: string }) {
  if (of === null) return <span class="soft">{none}</span>;
  const { type, refused_at, error } = of;
  const { title } = types[type];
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
