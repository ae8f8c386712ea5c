/** New secrets for an API or an account. The rest of the credentials stays, and saving lets the jobs continue. */

import type { ComponentChildren } from 'preact';
import type { CredentialsState } from '../../library/generated/api-types.ts';
import { call } from '../api.ts';
import { Crumb } from '../markup.tsx';
import { Loaded, said } from '../notice.tsx';
import { PauseButton } from '../pages/limits.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { change, Grant, secretsOf, typedCredentials } from './credentials.tsx';
import { accountsOf, pathOf, upstreams } from './definitions.ts';
import { open } from './editor.tsx';
import { Field } from './field.tsx';
import { Form, InvalidInput, useForm } from './form.tsx';

interface RenewProps {
  readonly upstream: string;
  /** undefined: the credentials of the API itself. */
  readonly account: string | undefined;
  /** Shown instead if no credentials are stored. */
  readonly settings: ComponentChildren;
}

export function Renew({ upstream, account, settings }: RenewProps) {
  const form = useForm();
  const name = account ?? upstream;
  const path = pathOf(account === undefined ? upstreams : accountsOf(upstream), name);
  const save = async (stored: CredentialsState) => {
    if (!Object.values(form.typed.value).some((text) => text?.trim())) {
      throw new InvalidInput({
        pointer: `/credentials/${secretsOf(stored)[0]!.member}`,
        message: 'Enter the new value.',
      });
    }
    await call('PATCH', path, { body: { credentials: typedCredentials(form, stored, change) } });
    await open(link('upstreams', upstream));
    said.value = { text: `Saved ${name}. Sluice tries its jobs again.`, failed: false };
  };
  const others = ({ refused_at }: CredentialsState) => (
    <>
      {refused_at === null && <PauseButton closed kind="upstreams" name={upstream} partitionKey={account ?? null} />}
      <a class="button" href={link('upstreams', upstream, account === undefined ? { edit: '' } : { account })}>
        All settings
      </a>
    </>
  );
  return (
    <Loaded from={usePolled<{ credentials: CredentialsState | null }>(path)}>
      {({ credentials }) =>
        credentials === null ? (
          settings
        ) : (
          <>
            <Crumb href={link('upstreams', upstream)}>{upstream}</Crumb>
            <h1>New credentials for {name}</h1>
            <section>
              <p>
                <Grant of={credentials} none="" />
              </p>
              <Form
                form={form}
                submit="Save and continue"
                run={() => save(credentials)}
                otherButtons={others(credentials)}
              >
                {secretsOf(credentials).map(({ member, ...look }, index) => (
                  <Field
                    key={member}
                    form={form}
                    name={`/credentials/${member}`}
                    {...look}
                    {...(index > 0 && { placeholder: 'as stored' })}
                  />
                ))}
              </Form>
            </section>
          </>
        )
      }
    </Loaded>
  );
}
