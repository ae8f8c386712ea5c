/** Splits `--to '[METHOD] URL'` into the origin, which is fixed, and the template of the path. */

import { UsageError } from '../../../commands/run-client-command.ts';
import type { LineDefaults } from '../../../library/index.ts';

type Method = NonNullable<LineDefaults['method']>;

export interface To {
  readonly origin: string;
  readonly method: Method | undefined;
  /** With the query. undefined: the URL is only an origin. */
  readonly path: string | undefined;
}

const methods: readonly Method[] = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'];

/** Throws a UsageError. It does not quote the URL, which may contain a password. */
export function parseTo(text: string): To {
  const [, word, url = ''] = /^(?:([a-z]+)\s+)?(.*)$/is.exec(text.trim())!;
  const method = methods.find((each) => each === word?.toUpperCase());
  if (word !== undefined && method === undefined) throw refused(`the method must be one of ${methods.join(', ')}`);
  if (/^[^?]*\$\{/.test(url)) throw refused('a variable can only be part of the query, after the ?');
  const [, origin, rest = ''] = /^(https?:\/\/[^/?#]+)(.*)$/is.exec(url) ?? [];
  if (/[{}]/.test(origin ?? url.split('/')[0]!)) {
    throw refused(
      'a placeholder cannot be part of the host. Put it into the path or the query. For a cell with slashes, write /{column:path}',
    );
  }
  if (origin?.includes('@')) throw refused('the URL must have no user or password. Send them in a --header');
  if (origin === undefined || /[\s\\]/.test(origin) || !URL.canParse(origin)) {
    throw refused("write a method and a whole URL, like 'PATCH https://api.example.com/customers/{id}'");
  }
  if (rest.replace(/\{[^{}]*\}/g, '').includes('#')) throw refused('the part after # is never sent. Write # as %23');
  const path = rest === '' || rest === '/' ? undefined : rest.startsWith('?') ? `/${rest}` : rest;
  return { origin: new URL(origin).origin, method, path };
}

function refused(why: string): UsageError {
  return new UsageError(`--to: ${why}`);
}
