/** New secrets for an account that is refused. The rest of its credentials stays, and saving lets its jobs continue. */
import type { Account as AccountData, CredentialsState } from '../../library/generated/api-types.ts';
import { call } from '../api.ts';
import { Loaded, said } from '../notice.tsx';
import { PauseButton } from '../pages/limits.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { Account } from './accounts.tsx';
import { Grant, secretsOf } from './credentials.tsx';
import { accountsOf, pathOf } from './definitions.ts';
import { open } from './editor.tsx';
import { Field } from './field.tsx';
import { Form, InvalidInput, useForm } from './form.tsx';
import { memberOf } from './members.ts';

interface RenewProps {
  readonly upstream: string;
  readonly name: string;
}

export function Renew({ upstream, name }: RenewProps) {
  return (
    <Loaded from={usePolled<AccountData>(pathOf(accountsOf(upstream), name))}>
      {({ credentials }) =>
        credentials === null ? (
          <Account upstream={upstream} name={name} />
        ) : (
          <>
            <p class="crumb">
              <a href={link('upstreams', upstream)}>{upstream}</a>
            </p>
            <h1>New credentials for {name}</h1>
            <section>
              <p>
                <Grant of={credentials} none="" />
              </p>
              <Secrets upstream={upstream} name={name} stored={credentials} />
            </section>
          </>
        )
      }
    </Loaded>
  );
}

function Secrets({ upstream, name, stored }: RenewProps & { readonly stored: CredentialsState }) {
  const form = useForm();
  const secrets = secretsOf(stored).map((secret) => ({ secret, pointer: `/credentials/${secret.member}` }));
  const save = async () => {
    const typed = secrets.flatMap(({ secret, pointer }) => {
      const text = form.typed.value[pointer] ?? '';
      // A password may end in a space.
      return text.trim() === ''
        ? []
        : [[secret.member, stored.type === 'basic' ? text : memberOf(secret, text, pointer)]];
    });
    if (typed.length === 0) throw new InvalidInput({ pointer: secrets[0]!.pointer, message: 'Enter the new value.' });
    await call('PATCH', pathOf(accountsOf(upstream), name), { body: { credentials: Object.fromEntries(typed) } });
    await open(link('upstreams', upstream));
    said.value = { text: `Saved ${name}. Sluice tries its jobs again.`, failed: false };
  };
  const others = (
    <>
      {stored.refused_at === null && <PauseButton closed kind="upstreams" name={upstream} partitionKey={name} />}
      <a class="button" href={link('upstreams', upstream, { account: name })}>
        All settings
      </a>
    </>
  );
  return (
    <Form form={form} submit="Save and continue" run={save} otherButtons={others}>
      {secrets.map(({ secret: { member, ...look }, pointer }, index) => (
        <Field key={member} form={form} name={pointer} {...look} {...(index > 0 && { placeholder: 'as stored' })} />
      ))}
    </Form>
  );
}
