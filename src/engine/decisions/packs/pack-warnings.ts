/** Finds entries of `packs` that are valid, but may surprise their author. `sluice check` and the log report them. */
import { rateLimitSchema, upstreamSchema } from '../../model/definitions/definitions.ts';
import { soundFields } from '../../model/definitions/sound-fields.ts';
import { findPackEntry } from './pack-element.ts';

export interface PackWarning {
  /** Counts from the upstream. */
  readonly pointer: string;
  readonly message: string;
}

/** @param definition of an upstream, as it was given */
export function packWarnings(definition: unknown): PackWarning[] {
  const { packs = [], rules = [], idempotency_header } = soundFields(upstreamSchema, definition);
  const ofRules = rules.flatMap(({ then, body, contains }, at) =>
    packs.length > 0 && then === 'success' && (body ?? contains) !== undefined
      ? [{ pointer: `/rules/${at}`, message: successRuleWarning }]
      : [],
  );
  const ofEntries = packs.flatMap((entry, at) => {
    const pointer = `/packs/${at}`;
    // Only a star matches a star, so a pattern that matches this pattern matches all its paths.
    const earlier = findPackEntry(packs.slice(0, at), entry);
    if (earlier !== undefined) {
      const message = `this entry never applies, because the earlier entry for ${earlier.method} ${earlier.path} matches all its calls. Move it before that entry, or remove it`;
      return [{ pointer, message }];
    }
    if (idempotency_header !== null || entry.repeatable || entry.max_items === 1) return [];
    const message = `one lost response can hold ${entry.max_items} jobs for a person, because the upstream has no idempotency header. If an element does no harm twice, set "repeatable": true. Otherwise, a lower max_items holds fewer jobs`;
    return [{ pointer, message }];
  });
  return [...ofEntries, ...ofRules];
}

const successRuleWarning =
  'at a 2xx without results, this rule lets every job of a pack succeed, although the body may be about one element. If so, move it into the rules of a list in packs';

/** A call leaves as soon as a bucket has room for one job. @param limit as it was given */
export function starvesPacks(limit: unknown): boolean {
  const { per_item, algorithm } = soundFields(rateLimitSchema, limit);
  return per_item === true && algorithm === 'token_bucket';
}

export const starvedPacksWarning =
  'a token bucket with per_item gains room for one job at a time, so a backlog leaves in packs of one. With "algorithm": "sliding_window", packs stay full';
