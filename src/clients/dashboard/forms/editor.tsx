/**
 * The form of one definition. Common members have fields, and the others are edited as JSON. Saving sends only the user's changes
 * on top of the newest version. The form follows the service until the user types, and then stays as it is.
 */
import { type ComponentChildren, Fragment } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { systemClock } from '../../../system/clock.ts';
import type { CredentialsState } from '../../library/generated/api-types.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { said } from '../notice.tsx';
import { refresh } from '../poll.ts';
import { hasUnsaved } from '../route.ts';
import { withWarnings } from '../warnings.ts';
import { CredentialFields, typedCredentials } from './credentials.tsx';
import { checkName, exists, pathOf, type Saved } from './definitions.ts';
import { Field } from './field.tsx';
import { Form, type FormState, forget, forgetSaved, InvalidInput, otherMembers, useForm } from './form.tsx';
import { type Member, memberOf, objectIn, textOf, valueAt, withValue } from './members.ts';
import { type Definition, findConflict, merge, mergePatch } from './merge.ts';

export interface Kind {
  /** `upstream` */
  readonly word: string;
  readonly collection: string;
  /** The member that the path has too. */
  readonly key: Member;
  readonly members: readonly Member[];
  readonly hasCredentials: boolean;
  /** Whether its path takes a PATCH. */
  readonly canPatch?: boolean;
  /** The patches that restore the default of a removed member, where null would turn its feature off. */
  readonly resets?: Definition;
  /** The defaults of members that would keep their stored value if a request omitted them. */
  readonly defaults?: Definition;
  /** Says what the JSON can hold. */
  readonly othersHint: string;
  /** Throws InvalidInput for a definition that the service accepts, but that would not do what the form shows. */
  readonly check?: (definition: Definition) => void;
  /** The address of its page. */
  readonly link: (name: string) => string;
}

/** The service sets them, or they have a control of their own. */
const notEdited = [
  ...['name', 'upstream', 'partition_key', 'revision', 'updated_at'],
  ...['condition', 'paused', 'pause', 'cooldowns', 'paces', 'overloads', 'credentials'],
];

export function Create({ kind, initial }: { readonly kind: Kind; readonly initial: Definition }) {
  const form = useForm();
  const { member, ...look } = kind.key;
  const pointer = `/${member}`;
  const run = async () => {
    const name = (form.typed.value[pointer] ?? '').trim();
    checkName(name, pointer);
    const body = { ...edited(kind, initial, form), credentials: typedCredentials(form) };
    const path = pathOf(kind.collection, name);
    if (await exists(path)) {
      throw new InvalidInput({ pointer, message: `The ${kind.word} “${name}” exists already.` });
    }
    const stored = await call<Saved>('PUT', path, { body });
    await open(kind.link(name));
    said.value = { text: withWarnings(`Created ${name}.`, stored), failed: false };
  };
  return (
    <Form form={form} submit="Create" run={run}>
      <Field form={form} name={pointer} {...look} />
      <Fields kind={kind} shown={initial} form={form} />
    </Form>
  );
}

export function Edit({ kind, name, stored }: { readonly kind: Kind; readonly name: string; readonly stored: Saved }) {
  const form = useForm();
  // After a save, `stored` is out of date until the next poll is answered.
  const newest = useRef(stored);
  if (stored.updated_at >= newest.current.updated_at) newest.current = stored;
  const chosen = withoutUnasked(kind, { ...newest.current });
  const shown = useRef(chosen);
  if (Object.keys(form.typed.value).length === 0) shown.current = chosen;
  const run = async () => {
    said.value = null;
    const sent = form.typed.value;
    const path = pathOf(kind.collection, name);
    const definition = edited(kind, shown.current, form);
    const credentials = typedCredentials(form, credentialsOf(shown.current));
    // A change by another user between this read and the write is lost.
    const latest = await call<Saved & Definition>('GET', path);
    const conflict = findConflict(shown.current, definition, latest);
    if (conflict !== undefined) {
      newest.current = latest;
      shown.current = { ...shown.current, [conflict]: latest[conflict] };
      forget(form, String(sent[otherMembers]).includes(`"${conflict}"`) ? otherMembers : `/${conflict}`);
      const message = `has been changed to ${JSON.stringify(latest[conflict] ?? [])} meanwhile, so nothing was saved. Make your change in that list.`;
      throw new InvalidInput({ pointer: `/${conflict}`, message });
    }
    // Only a PUT replaces credentials whole: a patch would keep stored values that the page cannot see.
    const isPatch = kind.canPatch && credentials?.type === undefined;
    const resets = membersOf(kind.resets ?? {}, (member) => definition[member] === undefined);
    const body = isPatch
      ? { ...mergePatch(shown.current, definition), ...resets }
      : (merge(shown.current, definition, latest) as Definition);
    const { warnings = [], ...saved } = await call<Saved>(isPatch ? 'PATCH' : 'PUT', path, {
      body: { ...body, credentials },
    });
    newest.current = saved;
    shown.current = withoutUnasked(kind, saved);
    forgetSaved(form, sent);
    const unsaved = Object.keys(form.typed.value).length > 0 ? ' Your later changes are not saved yet.' : '';
    said.value = { text: withWarnings(`Saved ${name}.${unsaved}`, { warnings }), failed: false };
    refresh();
  };
  return (
    <Form form={form} submit="Save" run={run}>
      <Fields kind={kind} shown={shown.current} form={form} />
    </Form>
  );
}

interface DeleteProps {
  readonly kind: Kind;
  readonly name: string;
  /** The address of the page that opens afterwards. */
  readonly next: string;
  /** What is lost. */
  readonly children: ComponentChildren;
}

export function Delete({ kind, name, next, children }: DeleteProps) {
  const run = async () => {
    await call('DELETE', pathOf(kind.collection, name)).catch((error) => {
      if (error.code !== 'in_use') throw error;
      throw new Error(
        `${name} was not deleted, because unfinished jobs need it. Let them finish or cancel them, including held jobs.`,
      );
    });
    await open(next);
    return `Deleted ${name}.`;
  };
  return (
    <Action tenant={null} run={run} ask={async () => <p>{children}</p>}>
      {`Delete the ${kind.word}`}
    </Action>
  );
}

function Fields({ kind, shown, form }: { readonly kind: Kind; readonly shown: Definition; readonly form: FormState }) {
  const current = withFields(kind, shown, form);
  useLayoutEffect(() => {
    hasUnsaved.value = Object.keys(form.typed.value).length > 0;
    return () => {
      hasUnsaved.value = false;
    };
  }, [form.typed.value]);
  return (
    <>
      {kind.members
        .filter(({ when }) => when?.(current) ?? true)
        .map(({ member, ...look }) => {
          const label = confirmationOf({ member, ...look }, shown, current);
          return (
            <Fragment key={member}>
              <Field form={form} name={`/${member}`} initial={textOf(valueAt(shown, member))} {...look} />
              {label && <Field form={form} name={label} kind="tick" label={label} />}
            </Fragment>
          );
        })}
      {kind.hasCredentials && (
        <CredentialFields form={form} stored={credentialsOf(shown)} canPatch={kind.canPatch ?? false} />
      )}
      <details>
        <summary>More settings</summary>
        <Field
          form={form}
          name={otherMembers}
          kind="json"
          label="Other fields, as JSON"
          initial={textOf(othersOf(kind, shown))}
          hint={`${kind.othersHint} A field that you remove gets its default.`}
        />
      </details>
    </>
  );
}

/** `shown` with all that the user has typed. Throws InvalidInput. */
function edited(kind: Kind, shown: Definition, form: FormState): Definition {
  const definition = withFields(kind, shown, form);
  const open = kind.members.find(
    ({ member, isAsked, when }) => isAsked && when?.(definition) && valueAt(definition, member) === undefined,
  );
  if (open !== undefined) throw new InvalidInput({ pointer: `/${open.member}`, message: 'is required' });
  for (const each of kind.members) {
    const label = confirmationOf(each, shown, definition);
    if (!label || form.typed.value[label]) continue;
    const message = `${each.kind === 'number' ? 'Enter a number' : 'Correct this'}, or confirm the removal below.`;
    throw new InvalidInput({ pointer: `/${each.member}`, message });
  }
  kind.check?.(definition);
  const text = form.typed.value[otherMembers];
  if (text === undefined) return definition;
  const others = objectIn(text, otherMembers);
  const misplaced =
    Object.keys(others).find((member) => !isOther(kind, member)) ??
    innerMembers(kind)
      .find((member) => valueAt(others, member) !== undefined)
      ?.replace('/', '.');
  if (misplaced !== undefined) {
    throw new InvalidInput({ pointer: otherMembers, message: `Remove ${misplaced}: it is not set in this JSON.` });
  }
  let whole = { ...membersOf(definition, (member) => !isOther(kind, member)), ...kind.defaults, ...others };
  for (const member of innerMembers(kind)) whole = withValue(whole, member, valueAt(definition, member));
  return whole;
}

/** The label is also the name of the box, so a tick does not cover a later, other change. A new definition needs none. */
function confirmationOf(
  { member, confirm }: Member,
  shown: Definition,
  edited: Definition,
): string | false | undefined {
  const stored = valueAt(shown, member);
  return 'updated_at' in shown && stored != null && confirm?.(stored, valueAt(edited, member));
}

function withoutUnasked({ members }: Kind, stored: Definition): Definition {
  return membersOf(
    stored,
    (name) => !members.some((each) => each.member === name && each.isAsked && !each.when?.(stored)),
  );
}

/** All that has no field of its own. */
function othersOf(kind: Kind, shown: Definition): Definition {
  let others = membersOf(shown, (member) => isOther(kind, member));
  for (const member of innerMembers(kind)) others = withValue(others, member, undefined);
  return others;
}

/** The members with a field whose outer object is edited as JSON. */
function innerMembers({ members }: Kind): string[] {
  return members.map(({ member }) => member).filter((member) => member.includes('/'));
}

function withFields({ members }: Kind, shown: Definition, { typed }: FormState): Definition {
  let definition = shown;
  for (const each of members) {
    const pointer = `/${each.member}`;
    const text = typed.value[pointer];
    if (text !== undefined) definition = withValue(definition, each.member, memberOf(each, text, pointer));
  }
  // A field that a choice has hidden could not show its error.
  for (const { member, when } of members) {
    if (when?.(definition) !== false) continue;
    definition = withValue(definition, member, when(shown) ? undefined : valueAt(shown, member));
  }
  return definition;
}

function credentialsOf({ credentials = null }: Definition): CredentialsState | null {
  return credentials as CredentialsState | null;
}

function isOther({ members }: Kind, name: string): boolean {
  return !notEdited.includes(name) && !members.some(({ member }) => member === name);
}

function membersOf(definition: Definition, test: (member: string) => boolean): Definition {
  return Object.fromEntries(Object.entries(definition).filter(([member]) => test(member)));
}

/** Leaves a form whose work is done. Resolves after the other page has opened, because opening a page clears the result of the last action. */
export async function open(address: string): Promise<void> {
  hasUnsaved.value = false;
  if (location.hash === address) return;
  await new Promise((resolve) => {
    addEventListener('hashchange', resolve, { once: true });
    location.hash = address;
  });
  await systemClock.sleep(1);
}
