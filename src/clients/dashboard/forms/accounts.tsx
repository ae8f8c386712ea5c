/** The accounts of an upstream: their list, the troubled ones first, with a look-up by key, and the page of a new or a stored account. */

import type { Account as AccountData, ListedAccount } from '../../library/generated/api-types.ts';
import { List } from '../list.tsx';
import { Crumb } from '../markup.tsx';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { State } from '../state.tsx';
import type { Column } from '../table.tsx';
import { forTenant } from '../tenants.tsx';
import { Grant, titleOf } from './credentials.tsx';
import { accountsOf, checkName, exists, pathOf } from './definitions.ts';
import { Create, Delete, Edit, type Kind } from './editor.tsx';
import { Field } from './field.tsx';
import { Form, InvalidInput, useForm } from './form.tsx';
import { confirmLostTenants } from './members.ts';

const inherited = 'as the API';

function kindOf(upstream: string): Kind {
  return {
    word: 'account',
    collection: accountsOf(upstream),
    key: { member: 'partition_key', label: 'Account', hint: 'Items name the account in partition_key.' },
    members: [
      {
        member: 'base_url',
        label: 'Address',
        nullable: true,
        placeholder: inherited,
        hint: 'On another host than the API’s, the account needs credentials of its own.',
      },
      {
        member: 'tenant',
        label: 'Tenant',
        placeholder: 'default',
        hint: 'Only its items may use the account.',
        confirm: confirmLostTenants,
      },
    ],
    hasCredentials: true,
    canPatch: true,
    othersHint: 'Its headers, and its own sizes, as in "limits": { "per-shop": { "limit": 20 } }.',
    link: (account) => link('upstreams', upstream, { account }),
  };
}

const troubles = {
  refused: ['stopped', 'grant refused'],
  stopped: ['stopped', 'stopped'],
  no_token: ['error', 'no token'],
  outage: ['outage', 'outage'],
  blocked: ['held', 'blocked'],
  failing: ['error', 'failing'],
} as const;

function columnsWithout(explained: AccountsProps['explained']): Column<ListedAccount>[] {
  return [
    [
      'Account',
      ({ upstream, partition_key: key, base_url }) => (
        <>
          <a href={kindOf(upstream).link(key)}>{key}</a>
          {base_url !== null && <span class="under">{base_url}</span>}
        </>
      ),
    ],
    [
      'State',
      ({ trouble, partition_key }) =>
        trouble == null ? (
          <span class="soft">no trouble</span>
        ) : (
          <>
            <State is={troubles[trouble.cause][0]} word={troubles[trouble.cause][1]} />
            {!explained.includes(partition_key) && (
              <span class="under clipped">{[trouble.status, trouble.message].filter(Boolean).join(': ')}</span>
            )}
          </>
        ),
      'sentence',
    ],
    ['Credentials', ({ credentials }) => (credentials === null ? inherited : titleOf(credentials)), 'medium wide'],
    ['Tenant', ({ tenant }) => tenant, 'trend wide'],
    [
      'Jobs',
      ({ upstream, partition_key, tenant }) => (
        <a href={forTenant(tenant, link('jobs', null, { upstream, partition_key }))}>Show</a>
      ),
      'number',
    ],
    ['Control', (account) => <AccountControl {...account} />, 'control'],
  ];
}

function AccountControl({ upstream, partition_key: account, trouble }: ListedAccount) {
  const needsSecret = trouble?.cause === 'refused' || trouble?.cause === 'stopped';
  return (
    <a class="button" href={link('upstreams', upstream, { account, renew: needsSecret ? '' : null })}>
      {needsSecret ? 'Renew' : 'Edit'}
    </a>
  );
}

interface AccountsProps {
  readonly upstream: string;
  readonly onlyTroubled: boolean;
  /** Accounts whose trouble a problem on the page tells already. */
  readonly explained: readonly (string | null)[];
}

export function Accounts({ upstream, onlyTroubled, explained }: AccountsProps) {
  const kind = kindOf(upstream);
  const form = useForm();
  const lookUp = async () => {
    const key = (form.typed.value['/key'] ?? '').trim();
    checkName(key, '/key');
    if (!(await exists(pathOf(kind.collection, key)))) {
      throw new InvalidInput({ pointer: '/key', message: 'There is no such account.' });
    }
    location.hash = kind.link(key);
  };
  return (
    <section>
      <div class="heading">
        <h2>{onlyTroubled ? 'Accounts in trouble' : 'Accounts'}</h2>
        <div class="look-up">
          <Form
            form={form}
            submit="Open"
            run={lookUp}
            otherButtons={
              <a class="button" href={kind.link('')}>
                New account
              </a>
            }
          >
            <Field form={form} name="/key" label="Account (partition_key)" />
          </Form>
        </div>
      </div>
      <List
        path={kind.collection}
        query={onlyTroubled ? { trouble: 'any' } : { order: 'troubled_first' }}
        caption="Accounts, the troubled ones first"
        columns={columnsWithout(explained)}
        keyOf={({ partition_key }) => partition_key}
        empty={
          onlyTroubled
            ? 'No account is in trouble.'
            : 'There are none. An account gives one customer its own address, credentials or quota.'
        }
      />
    </section>
  );
}

/** @param name empty: a new account */
export function Account({ upstream, name }: { readonly upstream: string; readonly name: string }) {
  const kind = kindOf(upstream);
  const polled = usePolled<AccountData>(name === '' ? undefined : pathOf(kind.collection, name));
  return (
    <>
      <Crumb href={link('upstreams', upstream)}>{upstream}</Crumb>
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
