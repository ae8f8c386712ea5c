/** The forms of an upstream: a new one, and the settings of a stored one with a test call. */

import type { Upstream as UpstreamData } from '../../library/generated/api-types.ts';
import { shownTenant } from '../access.ts';
import { Crumb } from '../markup.tsx';
import { link } from '../route.ts';
import { Grant } from './credentials.tsx';
import { upstreams } from './definitions.ts';
import { Create, Delete, Edit, type Kind } from './editor.tsx';
import { evenPaceHint } from './even-pace.ts';
import { useForm } from './form.tsx';
import { keyLifeLook } from './key-life.ts';
import { confirmLostTenants } from './members.ts';
import { TestCall } from './test-call.tsx';

const kind: Kind = {
  word: 'API',
  collection: upstreams,
  key: { member: 'name', label: 'Name', hint: 'Small letters, digits, “.”, “_” and “-”.' },
  members: [
    {
      member: 'base_url',
      label: 'Address',
      placeholder: 'https://api.example.com',
      hint: 'The credentials go to this address. A change holds the unfinished jobs that were sent before.',
    },
    {
      member: 'allow_private_addresses',
      label: 'Allow private addresses',
      kind: 'tick',
      hint: 'For an API on this machine or in your own network.',
    },
    {
      member: 'gateway',
      label: 'Allow live calls',
      kind: 'tick',
      hint: 'A program can then use /gateway/NAME of Sluice as the base URL of its SDK.',
    },
    {
      member: 'rewrite_urls',
      label: 'Links in the responses to live calls',
      kind: 'choice',
      options: [
        ['', 'choose'],
        ['true', 'lead to Sluice, because programs follow them'],
        ['false', 'stay as they are, because programs store or ignore them'],
      ],
      hint: 'A program that follows an unchanged link sends its Sluice key to the API.',
      isBoolean: true,
      isAsked: true,
      when: ({ gateway }) => gateway === true,
    },
    {
      member: 'tenants',
      label: 'Allowed tenants',
      kind: 'list',
      placeholder: 'no tenant',
      confirm: confirmLostTenants,
      hint: 'Names in lower case, separated by spaces or commas. Only they may call the API with its credentials, and * stands for every tenant. The waiting jobs of other tenants are held when their turn comes.',
    },
    {
      member: 'pace',
      label: 'Spread the calls evenly',
      kind: 'choice',
      options: [
        ['even', 'from the first call'],
        ['auto', 'after the API refuses calls'],
        ['off', 'never'],
      ],
      hint: evenPaceHint,
    },
    {
      member: 'idempotency_header',
      label: 'Idempotency header',
      nullable: true,
      hint: 'Such as Idempotency-Key. Name one only if the API honours it: Sluice then repeats a POST whose answer was lost. Otherwise leave this empty.',
    },
    {
      member: 'key_ttl_s',
      ...keyLifeLook,
      isAsked: true,
      when: ({ idempotency_header }) => idempotency_header != null,
    },
    { member: 'timeout_ms', label: 'Time limit of a call, in milliseconds', kind: 'number' },
    {
      member: 'retry/for_s',
      label: 'Keep trying a failing call for, in seconds',
      kind: 'number',
      hint: 'If this is empty, Sluice usually tries for a day.',
    },
    {
      member: 'accounts',
      label: 'Calls without an account',
      kind: 'choice',
      nullable: true,
      options: [
        ['', 'this API has no accounts'],
        ['required', 'are rejected'],
        ['optional', 'use this address and these credentials'],
      ],
      hint: 'Choose before you add an account. Unless such calls are rejected, a misspelt account gets these credentials.',
    },
  ],
  hasCredentials: true,
  canPatch: true,
  resets: { outage: { failures: null, within_s: null, max_s: null, probe_path: null } },
  defaults: { account_secrets: [] },
  othersHint:
    'For example headers, retry, rules and lookups. Headers are shown as written, so put tokens into the credentials.',
  link: (name) => link('upstreams', name),
};

const initial = {
  idempotency_header: null,
  pace: 'even',
  accounts: null,
  timeout_ms: 15_000,
  headers: {},
};

export function NewUpstream() {
  return (
    <>
      <Crumb href={link('upstreams')}>APIs</Crumb>
      <h1>New API</h1>
      <section>
        <p>
          In config files and programs, an API is called an upstream. For a well-known API,{' '}
          <a href={link('start')}>use a preset</a>.
        </p>
        <Create kind={kind} initial={{ ...initial, tenants: [shownTenant.value] }} />
      </section>
    </>
  );
}

export function UpstreamSettings({ upstream }: { readonly upstream: UpstreamData }) {
  const { name, credentials } = upstream;
  return (
    <>
      <div class="pair">
        <section class="card">
          <h2>Settings</h2>
          <dl class="facts">
            <dt>Stored credentials</dt>
            <dd>
              <Grant of={credentials} none="none" />{' '}
              {credentials !== null && (
                <a class="button" href={link('upstreams', name, { renew: '' })}>
                  Renew
                </a>
              )}
            </dd>
          </dl>
          <Edit kind={kind} name={name} stored={upstream} />
        </section>
        <section class="card">
          <h2>Test call</h2>
          <TestCall form={useForm()} upstream={name} />
        </section>
      </div>
      <section>
        <Delete kind={kind} name={name} next={link('upstreams')}>
          This deletes {name} with its accounts and all their credentials. Its limits stay.
        </Delete>
      </section>
    </>
  );
}
