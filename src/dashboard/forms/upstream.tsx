/** The pages of an upstream: a new one, and a stored one with its state, its settings, its accounts and a test call. */
import type { Upstream as UpstreamData } from '../../client/api-types.ts';
import { Loaded } from '../notice.tsx';
import { canResume, PauseButton } from '../pages/limits.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { StateOf } from '../state.tsx';
import { Accounts } from './accounts.tsx';
import { Grant } from './credentials.tsx';
import { pathOf, upstreams } from './definitions.ts';
import { Create, Delete, Edit, type Kind } from './editor.tsx';
import { useForm } from './form.tsx';
import { TestCall } from './test-call.tsx';

const kind: Kind = {
  word: 'upstream',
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
      member: 'idempotency_header',
      label: 'Idempotency header',
      nullable: true,
      hint: 'Such as Idempotency-Key. Name one only if the API honours it: Sluice then repeats a POST whose answer was lost.',
    },
    { member: 'timeout_ms', label: 'Time limit of a call, in milliseconds', kind: 'number' },
    {
      member: 'accounts',
      label: 'Calls without an account',
      kind: 'choice',
      options: [
        ['optional', 'use this address and these credentials'],
        ['required', 'are rejected'],
      ],
    },
  ],
  hasCredentials: true,
  othersHint: 'For example headers, retry and rules. Headers are shown as written, so put tokens into the credentials.',
  link: (name) => link('upstreams', name),
};

/** The service's default is an idempotency header, which would let it repeat a POST at an API that ignores the header. */
const initial = {
  idempotency_header: null,
  accounts: 'optional',
  account_secrets: [],
  timeout_ms: 15_000,
  headers: {},
};

export function NewUpstream() {
  return (
    <>
      <Crumb />
      <h1>New upstream</h1>
      <section>
        <p>
          An upstream is an API that Sluice calls. For a well-known API, <a href={link('start')}>use a preset</a>.
        </p>
        <Create kind={kind} initial={initial} />
      </section>
    </>
  );
}

export function Upstream({ name }: { readonly name: string }) {
  const testForm = useForm();
  return (
    <>
      <Crumb />
      <Loaded from={usePolled<UpstreamData>(pathOf(upstreams, name))}>
        {(upstream) => (
          <>
            <Heading upstream={upstream} />
            <div class="pair">
              <section>
                <h2>Settings</h2>
                <Edit kind={kind} name={name} stored={upstream} />
              </section>
              <section>
                <h2>Test call</h2>
                <TestCall form={testForm} upstream={name} />
              </section>
            </div>
            <Accounts upstream={name} />
            <section>
              <Delete kind={kind} name={name} next={link('limits')}>
                This deletes {name} with its accounts and all their credentials. Its limits stay.
              </Delete>
            </section>
          </>
        )}
      </Loaded>
    </>
  );
}

function Heading({ upstream }: { readonly upstream: UpstreamData }) {
  const { name, condition, credentials } = upstream;
  return (
    <>
      <div class="heading">
        <h1>{name}</h1>
        <div class="buttons">
          <a class="button" href={link('run', null, { upstream: name })}>
            Run a table
          </a>
          <a class="button" href={link('new', 'limit', { upstream: name })}>
            New limit
          </a>
          <PauseButton kind="upstreams" name={name} closed={canResume(upstream)} condition={upstream.condition} />
        </div>
      </div>
      <div class="lead">
        <p>
          <StateOf state={condition} />
        </p>
      </div>
      <dl class="facts">
        <dt>Credentials</dt>
        <dd>
          <Grant of={credentials} none="none" />
        </dd>
      </dl>
    </>
  );
}

function Crumb() {
  return (
    <p class="crumb">
      <a href={link('limits')}>Limits</a>
    </p>
  );
}
