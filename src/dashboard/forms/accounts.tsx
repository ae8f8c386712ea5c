/** The accounts of an upstream: their list with a look-up by key, and the page of a new or a stored account. */
import type { Account as AccountData } from '../../client/api-types.ts';
import { List } from '../list.tsx';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import type { Column } from '../table.tsx';
import { Grant } from './credentials.tsx';
import { accountsOf, checkName, exists, pathOf } from './definitions.ts';
import { Create, Delete, Edit, type Kind } from './editor.tsx';
import { Field } from './field.tsx';
import { Form, InvalidInput, useForm } from './form.tsx';

const inherited = 'as the upstream';

function kindOf(upstream: string): Kind {
  return {
    word: 'account',
    collection: accountsOf(upstream),
    key: { member: 'partition_key', label: 'Key', hint: 'Items name the account in partition_key.' },
    members: [
      {
        member: 'base_url',
        label: 'Address',
        nullable: true,
        placeholder: inherited,
        hint: 'Without credentials of its own, the account sends the upstream’s credentials to this address.',
      },
      { member: 'tenant', label: 'Tenant', placeholder: 'default', hint: 'Only its items may use the account.' },
    ],
    hasCredentials: true,
    canPatch: true,
    othersHint: 'Its headers, and its own sizes, as in "limits": { "per-shop": { "limit": 20 } }.',
    link: (account) => link('upstreams', upstream, { account }),
  };
}

const columns: ReadonlyArray<Column<AccountData>> = [
  ['Key', ({ upstream, partition_key: key }) => <a href={kindOf(upstream).link(key)}>{key}</a>],
  ['Address', ({ base_url }) => base_url ?? <span class="soft">{inherited}</span>, 'wide'],
  ['Tenant', ({ tenant }) => tenant, 'wide'],
  ['Credentials', ({ credentials }) => <Grant of={credentials} none={inherited} />],
];

export function Accounts({ upstream }: { readonly upstream: string }) {
  const kind = kindOf(upstream);
  const form = useForm();
  const lookUp = async () => {
    const key = (form.typed.value['/key'] ?? '').trim();
    checkName(key, '/key');
    if (!(await exists(pathOf(kind.collection, key)))) {
      throw new InvalidInput({ pointer: '/key', message: 'No account has this key.' });
    }
    location.hash = kind.link(key);
  };
  const create = (
    <a class="button" href={kind.link('')}>
      New account
    </a>
  );
  return (
    <section>
      <h2>Accounts</h2>
      <List
        path={kind.collection}
        caption="Accounts"
        columns={columns}
        keyOf={({ partition_key }) => partition_key}
        empty="There are none. An account gives one customer its own address, credentials or quota."
      />
      <Form form={form} submit="Open" run={lookUp} otherButtons={create}>
        <Field form={form} name="/key" label="Key of an account" />
      </Form>
    </section>
  );
}

/** @param name empty: a new account */
export function Account({ upstream, name }: { readonly upstream: string; readonly name: string }) {
  const kind = kindOf(upstream);
  const polled = usePolled<AccountData>(name === '' ? undefined : pathOf(kind.collection, name));
  return (
    <>
      <p class="crumb">
        <a href={link('upstreams', upstream)}>{upstream}</a>
      </p>
      <h1>{name || 'New account'}</h1>
      {name === '' ? (
        <section>
          <Create kind={kind} initial={{ headers: {}, limits: {} }} />
        </section>
      ) : (
        <Loaded from={polled}>
          {(account) => (
            <>
              <section>
                <dl class="facts">
                  <dt>Credentials</dt>
                  <dd>
                    <Grant of={account.credentials} none={inherited} />
                  </dd>
                </dl>
                <Edit kind={kind} name={name} stored={account} />
              </section>
              <section>
                <Delete kind={kind} name={name} next={link('upstreams', upstream)}>
                  This deletes {name} with its credentials and tokens.
                </Delete>
              </section>
            </>
          )}
        </Loaded>
      )}
    </>
  );
}
