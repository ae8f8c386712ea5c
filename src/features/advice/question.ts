/**
 * The question of a search by hand. It covers the calls of replaced jobs, whose keys and methods can differ. Pure.
 *
 * Most APIs never see an item's key. A search for it would then find nothing, and the retry would double the record.
 */
import { outboundKey } from '../../engine/decisions/requests/outbound-key.ts';
import type { KeySource } from '../../engine/model/jobs/job.ts';
import { signsOfMethods } from '../../system/effect-question.ts';
import { item, piece, say, type Words, words } from './say.ts';

/** From `fn.named_call`. */
export interface NamedCall {
  readonly tenant: string;
  readonly key: string;
  readonly keySource: KeySource;
  readonly label: string | null;
  readonly method: string;
  /** Without its query. null: it is erased. */
  readonly path: string | null;
  /** Each call had the job's first outbound key, as it is, in an idempotency header. */
  readonly sentOutboundKey: boolean;
}

/** @param replaced null: Sluice no longer keeps that job. @param isUnapplied only the replaced calls are in doubt */
export function askAboutCalls(
  own: NamedCall,
  replaced: ReadonlyArray<NamedCall | null> = [],
  isUnapplied = false,
): Words {
  const calls = isUnapplied && replaced.length > 0 ? replaced : [own, ...replaced];
  return say(
    ...calls.map((call) =>
      call === null
        ? words`Sluice no longer keeps a job that ${item(own.key)} replaces, so check each earlier version of the item at the API.`
        : askAbout(call, call === own ? 'call' : 'replaced call'),
    ),
    signsOfMethods(...calls.map((call) => call?.method ?? 'unknown')),
    `If you cannot tell${calls.every((call) => call?.method === 'DELETE') ? '' : ', as after an increment'}, send nothing.`,
  );
}

function askAbout(call: NamedCall, noun: string): Words {
  const { key, method, path } = call;
  const name = nameOf(call);
  const request = path !== null && words`, ${piece('quote', `${method} ${path}`)},`;
  const gotKey = call.sentOutboundKey && outboundKey(call) === key;
  return say(
    words`Check at the API whether the ${noun} for ${name}${request} has taken effect.`,
    gotKey && words`Search the API for its data, or for the idempotency key ${piece('quote', JSON.stringify(key))}.`,
  );
}

export function nameOf({ key, label }: NamedCall): Words {
  return piece('item', JSON.stringify(key) + (label ? ` (${JSON.stringify(label)})` : ''), key);
}
