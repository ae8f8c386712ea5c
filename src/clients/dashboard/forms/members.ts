/** Converts between the members of a definition and the texts of their fields. */

import { defaultTenant } from '../../../system/access.ts';
import { isObject } from '../../../system/json/members.ts';
import type { FieldLook } from './field.tsx';
import { InvalidInput } from './form.tsx';
import type { Definition } from './merge.ts';

export interface Member extends FieldLook {
  /** Its name, or `outer/inner` for a member of an object. */
  readonly member: string;
  /** An empty field means null. Otherwise, it omits the member. */
  readonly nullable?: boolean;
  /** The label of a box that the user must tick before this change of a stored value is saved. false: it needs none. */
  readonly confirm?: (stored: unknown, edited: unknown) => string | false;
  /** Whether the definition has this member, given its other members. Default: always. */
  readonly when?: (definition: Definition) => boolean;
  /** Once `when` holds, the user must give a value. One that is stored from before is a default that no one has chosen. */
  readonly isAsked?: boolean;
  /** A choice with the options `true` and `false`. */
  readonly isBoolean?: boolean;
}

/** The `confirm` of a tenant, or of a list of tenants. */
export function confirmLostTenants(stored: unknown, edited: unknown = defaultTenant): string | false {
  const kept = [edited].flat();
  const lost = [stored].flat().filter((name) => !kept.includes(name) && !kept.includes('*'));
  const names = lost.includes('*') ? 'all other tenants' : lost.join(' and ');
  return lost.length > 0 && `Shut out ${names}, whose waiting jobs are then held`;
}

export function valueAt(definition: Definition, member: string): unknown {
  const [outer, inner] = member.split('/') as [string, string?];
  const value = definition[outer];
  if (inner === undefined) return value;
  return isObject(value) ? value[inner] : undefined;
}

/** An outer member that is no object stays, so that the service reports the error. */
export function withValue(definition: Definition, member: string, value: unknown): Definition {
  const [outer, inner] = member.split('/') as [string, string?];
  if (inner === undefined) return { ...definition, [outer]: value };
  const object = definition[outer] ?? {};
  if (!isObject(object) || object[inner] === value) return definition;
  return { ...definition, [outer]: { ...object, [inner]: value } };
}

export function textOf(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'on' : '';
  if (Array.isArray(value)) return value.join(' ');
  return isObject(value) ? JSON.stringify(value, null, 2) : String(value ?? '');
}

/** Throws InvalidInput for a field of JSON. Other invalid input is passed on, so that the service reports the error. */
export function memberOf({ kind, nullable, isBoolean }: Member, typed: string, pointer: string): unknown {
  const text = typed.trim();
  if (kind === 'tick') return text !== '';
  if (kind === 'names') return text.split(' ').filter((name) => name !== '');
  if (kind === 'list') return [...new Set(text.match(/[^\s,]+/g))];
  if (text === '') return nullable ? null : undefined;
  if (isBoolean) return text === 'true';
  if (kind === 'json' || kind === 'secret_json') return objectIn(text, pointer, kind === 'secret_json');
  return kind === 'number' ? Number(text) : text;
}

/** Throws InvalidInput. An empty text is an empty object. */
export function objectIn(text: string, pointer: string, isSecret = false): Definition {
  const value = text.trim() === '' ? {} : jsonIn(text, pointer, isSecret);
  if (isObject(value)) return value;
  throw new InvalidInput({ pointer, message: 'must be a JSON object: { … }' });
}

/** Throws InvalidInput. The parser's message quotes the text, so a secret's error goes without it. */
export function jsonIn(text: string, pointer: string, isSecret = false): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new InvalidInput({ pointer, message: `is not valid JSON${isSecret ? '' : `: ${(error as Error).message}`}` });
  }
}
