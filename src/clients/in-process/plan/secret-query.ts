/**
 * Keeps the secrets in the URL of a run out of its database. The path of each call is stored, and is part of the call's
 * idempotency key. So `/search?key=${API_KEY}&q={name}` becomes `/search?key=$(secret1)&q={name}`. The value stays in
 * memory, and the worker fills it in when it sends a call.
 */

import type { QuerySecret } from '../../../engine/model/definitions/run-settings.ts';
import { secretMark, secretPattern } from '../../../system/request/request-rules.ts';
import { UsageError } from '../../commands/run-client-command.ts';

export interface SecretQuery {
  /** The template, with a mark for each `${NAME}`. */
  readonly path: string;
  readonly secrets: readonly QuerySecret[];
}

/** Throws a UsageError, which never repeats a value. */
export function hideQuerySecrets(template: string, readVariable: (name: string) => string): SecretQuery {
  const values: string[] = [];
  // Empties each `{column}`, so that a `?`, `&` or `=` in a column's name is not taken for a part of the URL.
  const shapeOf = (text: string) => text.replace(/(?<!\$)\{[^{}]*\}/g, '{}');
  const path = template.replace(secretPattern, (_whole, name: string, at: number) => {
    if (!shapeOf(template.slice(0, at)).includes('?')) {
      throw new UsageError(`\${${name}} cannot be part of the path. Put a secret into the query or into a --header`);
    }
    return secretMark(values.push(readVariable(name)));
  });
  if (path.includes('${'))
    throw new UsageError(`the URL has \${ that does not begin a \${NAME}. Write a dollar sign as %24`);
  const shape = shapeOf(path);
  const pairs = shape.slice(shape.indexOf('?') + 1).split('&');
  const secrets = values.map((value, at) => {
    const parameter = pairs.find((pair) => pair.includes(secretMark(at + 1)))!.split('=')[0]!;
    if (parameter.includes('{'))
      throw new UsageError('a parameter with a secret cannot have a placeholder in its name');
    return { parameter, value };
  });
  return { path, secrets };
}
