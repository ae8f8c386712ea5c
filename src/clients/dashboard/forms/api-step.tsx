/** The first step of the first run: which API, and with which token. It stores the definitions, so the service checks them. */
import { type Signal, useSignal } from '@preact/signals';
import type { Preset } from '../../library/generated/api-types.ts';
import { credentialsOfHeader } from './credentials.tsx';
import { checkName } from './definitions.ts';
import { Field } from './field.tsx';
import { Form, type FormState, forget, InvalidInput } from './form.tsx';
import { keyLifeLook } from './key-life.ts';
import { textOf } from './members.ts';
import type { Definition } from './merge.ts';
import {
  caveatsOf,
  hasSameOrigin,
  mainUpstream,
  otherAddressesOf,
  planOfAddress,
  planOfPreset,
  resendsWithoutKeys,
  secretHeaders,
  takesToken,
  withToken,
} from './plan.ts';
import { type Stored, storePlan } from './store-plan.ts';

interface ApiStepProps {
  readonly form: FormState;
  readonly presets: readonly Preset[];
  readonly stored: Signal<Stored>;
  readonly next: () => void;
}

export function ApiStep({ form, presets, stored, next }: ApiStepProps) {
  const typed = (name: string, initial = '') => (form.typed.value[name] ?? initial).trim();
  const preset = presets.find(({ name }) => name === typed('/preset'));
  const [presetName, presetUpstream] = preset === undefined ? [] : mainUpstream(preset);
  const presetAddress = textOf(presetUpstream?.base_url);
  const address = typed('/base_url', presetAddress);
  const name = typed('/name', presetName ?? nameOfHost(address));
  const [tokenHeader, ...otherHeaders] = preset === undefined ? [] : secretHeaders(preset);
  const isBasic = tokenHeader?.[1].startsWith('Basic ') === true;
  const tokenField = isBasic ? '/credentials/password' : '/credentials/value';
  const hasKeys = typed('/keys') !== '';
  const [earlier] = stored.value.preset?.name === preset?.name ? stored.value.upstreams.values() : [];
  const isCorrection = earlier?.name === name;
  const keepsToken = isCorrection && earlier.credentials != null;
  const otherAddresses = preset === undefined ? [] : otherAddressesOf(preset, address);

  // The name of the header is stored with the token, and cannot change alone.
  const hasNewHeader = useSignal(false);

  const credentials = (): Definition | undefined => {
    const token = typed(tokenField);
    if (token === '') {
      const askAgain = (other: string) =>
        new InvalidInput({ pointer: tokenField, message: `Enter the token again for the other ${other}.` });
      const isSameHost = earlier?.credentials != null && hasSameOrigin(address, earlier.base_url as string);
      if (keepsToken && hasNewHeader.value) throw askAgain('header');
      if (keepsToken && !isSameHost) throw askAgain('address');
      if (!keepsToken && isSameHost) throw askAgain('name');
      if (preset === undefined || keepsToken) return undefined;
      throw new InvalidInput({ pointer: tokenField, message: 'is required' });
    }
    if (isBasic) return { type: 'basic', username: typed('/credentials/username'), password: token };
    if (tokenHeader !== undefined) return credentialsOfHeader(tokenHeader[0], withToken(tokenHeader[1], token));
    const header = typed('/credentials/name') || 'authorization';
    const needsScheme = header.toLowerCase() === 'authorization' && !token.includes(' ');
    return credentialsOfHeader(header, needsScheme ? `Bearer ${token}` : token);
  };

  const run = async () => {
    if (!URL.canParse(address)) {
      throw new InvalidInput({ pointer: '/base_url', message: 'must be an address such as https://api.example.com' });
    }
    // The owner of the example's host would get the token.
    if (address.includes('//your-') && address === presetAddress) {
      throw new InvalidInput({ pointer: '/base_url', message: 'is an example. Enter the address of your account.' });
    }
    checkName(name, '/name');
    if (hasKeys && typed('/key_ttl_s') === '')
      throw new InvalidInput({ pointer: '/key_ttl_s', message: 'is required' });
    const headers = otherHeaders.map(([header]) => [header, typed(`/headers/${header}`)] as const);
    const missing = headers.find(([, value]) => value === '');
    if (missing !== undefined) throw new InvalidInput({ pointer: `/headers/${missing[0]}`, message: 'is required' });
    const choices = {
      name,
      address,
      allowPrivate: typed('/allow_private_addresses') !== '',
      credentials: credentials(),
      headers: Object.fromEntries(headers),
    };
    const plan =
      preset === undefined
        ? planOfAddress(choices, hasKeys ? { seconds: Number(typed('/key_ttl_s')) } : undefined)
        : planOfPreset(preset, choices, typed('/resend', 'on') !== '');
    await storePlan(stored, plan, preset, isCorrection);
    // The name stays if the user comes back to correct the address.
    form.typed.value = { ...form.typed.value, '/name': name };
    forget(form, tokenField);
    next();
  };

  return (
    <Form form={form} submit="Continue" run={run}>
      <Field
        form={form}
        name="/preset"
        label="API"
        kind="choice"
        options={[
          ['', 'Another API: type its address'],
          ...presets.filter(takesToken).map(({ name, title }) => [name, title] as const),
        ]}
        hint={preset === undefined ? 'A preset knows the address, the quota and the errors of its API.' : preset.quota}
        onChange={() => {
          // A token for one API must not go to another.
          form.typed.value = { '/preset': form.typed.value['/preset'] };
        }}
      />
      {preset !== undefined && <Notes title="Good to know" notes={caveatsOf(preset)} />}
      <Field
        form={form}
        name="/base_url"
        label="Address"
        initial={presetAddress}
        placeholder="https://api.example.com"
        hint={otherAddresses.length > 0 ? `The token also goes to ${otherAddresses.join(' and ')}.` : undefined}
      />
      <Field
        form={form}
        name="/allow_private_addresses"
        kind="tick"
        label="Allow private addresses"
        hint="For an API on this machine or in your own network."
      />
      {isBasic && <Field form={form} name="/credentials/username" label="User name" />}
      <Field
        form={form}
        name={tokenField}
        kind="secret"
        label={isBasic ? 'Password' : 'Token'}
        hint={
          keepsToken
            ? 'One is stored. Leave this empty to keep it.'
            : `${preset === undefined ? 'Optional. ' : ''}Sluice stores it encrypted and never shows it again.`
        }
      />
      {otherHeaders.map(([header]) => (
        <Field key={header} form={form} name={`/headers/${header}`} label={`Header ${header}`} />
      ))}
      {preset === undefined && (
        <>
          <Field
            form={form}
            name="/credentials/name"
            label="Header that carries it"
            placeholder="authorization"
            hint="In authorization, Sluice puts “Bearer” before a token of one word."
            onChange={() => {
              hasNewHeader.value = true;
            }}
          />
          <Field
            form={form}
            name="/keys"
            kind="tick"
            label="The API honours the header Idempotency-Key"
            hint="Tick this only if its documentation says so. Sluice then repeats a POST whose answer was lost. Otherwise, such a call waits for your decision."
          />
          {hasKeys && <Field form={form} name="/key_ttl_s" {...keyLifeLook} />}
        </>
      )}
      {presetUpstream !== undefined && resendsWithoutKeys(presetUpstream) && (
        <Field
          form={form}
          name="/resend"
          kind="tick"
          initial="on"
          label="Repeat a call whose answer was lost"
          hint="Only calls that generate are repeated, and the API may bill them twice. Otherwise, such a call waits for your decision."
        />
      )}
      <Field form={form} name="/name" label="Name" initial={name} hint="Sluice calls this API an upstream." />
    </Form>
  );
}

export function Notes({ title, notes }: { readonly title: string; readonly notes: readonly string[] }) {
  if (notes.length === 0) return null;
  return (
    <div class="notes">
      <h3>{title}</h3>
      <ul>
        {notes.map((note) => (
          <li key={note}>{note}</li>
        ))}
      </ul>
    </div>
  );
}

/** `example` for `https://api.example.com`. */
function nameOfHost(address: string): string {
  if (!URL.canParse(address)) return '';
  const labels = new URL(address).hostname.split('.');
  const label = labels.at(-2) ?? labels[0]!;
  return /^[a-z][a-z0-9-]*$/.test(label) ? label : 'api';
}
