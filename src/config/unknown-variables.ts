/** Keeps a mistake in the name of a variable from going unnoticed. */

import { nearName } from '../system/near-name.ts';
import { clientSchema, type Environment, fromFiles, schema } from './variables.ts';

const prefix = 'SLUICE_';
/** Kubernetes sets these variables in every container if a Service is named `sluice`. */
const ofKubernetes = /^SLUICE_(SERVICE|PORT)(_|$)/;

/** Finds unknown `SLUICE_` variables. Misspelt names are errors; other names cause a warning. */
export function strangers(env: Environment): { misspelt: string[]; unknown: string[] } {
  const known = [
    ...Object.keys({ ...schema.shape, ...clientSchema.shape }),
    ...fromFiles.map((name) => `${name}_FILE`),
  ].filter((name) => name.startsWith(prefix));
  const ends = known.map((name) => name.slice(prefix.length));
  const named = (env.SLUICE_SECRETS ?? '').split(',').map((name) => name.trim());
  const secrets = new Set(named.flatMap((name) => [name, `${name}_FILE`]));
  const misspelt: string[] = [];
  const unknown: string[] = [];
  for (const name of Object.keys(env)) {
    if (!name.startsWith(prefix) || known.includes(name) || secrets.has(name) || ofKubernetes.test(name)) continue;
    // Compared without the prefix, which would make everything alike.
    const near = nearName(name.slice(prefix.length), ends);
    if (near === undefined) unknown.push(`${name}: there is no such variable, so it does nothing`);
    else misspelt.push(`${name}: there is no such variable (did you mean ${prefix}${near}?)`);
  }
  return { misspelt, unknown };
}
