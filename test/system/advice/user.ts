/** Answers the questions of the manual's program as the manual defines them, from what a search at the API shows. */
import type { User } from '../../support/advice-program.ts';
import { isWanted, newerKeys } from './oracle.ts';
import type { Script } from './script.ts';

export function userOf(script: Script): User {
  return {
    tookEffect: (key) => tookEffect(script, key),
    replacedKey: (key) => script.jobWith(key).replaces,
    // The follower makes the repair when the request leaves.
    isFixed: () => true,
    isWanted: (key) => key === undefined || isWanted(script, script.jobWith(key).item),
  };
}

/** A person, who searches for each key that the words name, and for no other. */
export function readerOf(script: Script, advice = ''): User {
  const named = script.jobs.filter(({ key }) => advice.includes(JSON.stringify(key)));
  return {
    ...userOf(script),
    replacedKey: () => undefined,
    tookEffect(key) {
      const others = named.filter(({ item }) => item === script.jobWith(key).item);
      return others.some((job) => tookEffect(script, job.key)) || tookEffect(script, key);
    },
  };
}

function tookEffect(script: Script, key: string): boolean | null {
  const { item } = script.jobWith(key);
  const values = script.api.search().flatMap(({ id, value }) => (id === script.recordOf(item) ? [value] : []));
  if (script.case.action === 'delete') return values.length === 0;
  if (values.includes(key)) return true;
  return newerKeys(script, key).some((newer) => values.includes(newer)) ? null : false;
}
