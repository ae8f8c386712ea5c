/** API keys of all tenants: list, create and revoke. The text of a new key stays only in this page, until the visitor leaves it. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ApiKey, NewApiKey } from '../../library/generated/api-types.ts';
import { type Scope, shownTenant } from '../access.ts';
import { Action } from '../action.tsx';
import { call, keysAreOn } from '../api.ts';
import { shortId } from '../format.ts';
import { List } from '../list.tsx';
import { refresh } from '../poll.ts';
import type { Column } from '../table.tsx';
import { Ago } from '../time.tsx';
import { Field } from './field.tsx';
import { Form, InvalidInput, useForm } from './form.tsx';

const path = '/admin/api-keys';

const scopeTexts: Readonly<Record<Scope, string>> = {
  submit: 'submit: send calls, and retry or cancel them',
  read: 'read: see batches, jobs and answers',
  receipts: 'receipts: report that a call took effect',
  accounts: 'accounts: add, change and remove the accounts of its tenant',
  erase: 'erase: remove the requests and answers of jobs for good',
  admin: 'admin: change all settings, and act for every tenant',
};

const columns: ReadonlyArray<Column<ApiKey>> = [
  [
    'Name',
    ({ name, id }) => (
      <>
        {name}{' '}
        <span class="soft" title={id}>
          {shortId(id)}
        </span>
      </>
    ),
  ],
  ['Tenant', ({ tenant }) => tenant],
  ['Scopes', ({ scopes }) => <span class="soft">{scopes.join(', ')}</span>, 'sentence'],
  ['Created', ({ created_at }) => <Ago time={created_at} />, 'wide'],
  ['Action', (key) => <Revoke {...key} />, 'control'],
];

export function ApiKeys() {
  const [created, setCreated] = useState<NewApiKey>();
  return (
    <>
      <div class="headline">
        <h1>API keys</h1>
        <p>
          {keysAreOn
            ? 'Give each application its own key. SLUICE_ADMIN_KEY is not listed, because it comes from the environment.'
            : 'This service also accepts requests without a key. To require one, set SLUICE_ADMIN_KEY.'}
        </p>
      </div>
      <section>
        <List
          path={path}
          caption="API keys, newest first"
          columns={columns}
          keyOf={({ id }) => id}
          empty="No API key yet."
        />
      </section>
      <section>
        <h2>New key</h2>
        {created === undefined ? (
          <NewKey onCreated={setCreated} />
        ) : (
          <Created apiKey={created} onDone={() => setCreated(undefined)} />
        )}
      </section>
    </>
  );
}

function Revoke({ id, name, tenant }: ApiKey) {
  return (
    <Action
      tenant={null}
      ask={async () => (
        <p>
          Sluice will refuse the key “{name}” at once, and you cannot undo that. The jobs of the tenant {tenant}{' '}
          continue.
        </p>
      )}
      run={async () => {
        await call('DELETE', `${path}/${id}`);
        return `Revoked the key “${name}”.`;
      }}
    >
      Revoke
    </Action>
  );
}

function NewKey({ onCreated }: { readonly onCreated: (key: NewApiKey) => void }) {
  const form = useForm();
  const {
    '/name': name = '',
    '/tenant': tenant = shownTenant.value,
    '/scopes': scopes = 'submit read',
  } = form.typed.value;
  const create = async () => {
    if (name.trim() === '') throw new InvalidInput({ pointer: '/name', message: 'Give the key a name.' });
    if (scopes === '') throw new InvalidInput({ pointer: '/scopes', message: 'Choose at least one scope.' });
    const body = { name: name.trim(), tenant: tenant.trim(), scopes: scopes.split(' ') };
    onCreated(await call<NewApiKey>('POST', path, { body }));
    refresh();
  };
  return (
    <Form form={form} submit="Create the key" run={create}>
      <Field form={form} name="/name" label="Name" hint="The application or person that will use it." />
      <Field
        form={form}
        name="/tenant"
        label="Tenant of the key"
        initial={tenant}
        hint="The key works on this tenant’s jobs. A new name, in lower case, starts a new tenant."
      />
      <Field
        form={form}
        name="/scopes"
        label="Scopes"
        kind="names"
        initial={scopes}
        options={Object.entries(scopeTexts)}
      />
    </Form>
  );
}

function Created({ apiKey: { name, key }, onDone }: { readonly apiKey: NewApiKey; readonly onDone: () => void }) {
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => field.current!.focus(), []);
  const copy = async () => {
    await navigator.clipboard.writeText(key);
    return 'Copied the key.';
  };
  return (
    <div class="form">
      <label>
        Copy the key “{name}” now. Sluice cannot show it again.
        <input
          ref={field}
          readOnly
          autocomplete="off"
          value={key}
          onFocus={({ currentTarget }) => currentTarget.select()}
        />
      </label>
      <div class="buttons">
        {isSecureContext && (
          <Action tenant={null} main run={copy}>
            Copy
          </Action>
        )}
        <button type="button" onClick={onDone}>
          Done
        </button>
      </div>
    </div>
  );
}
