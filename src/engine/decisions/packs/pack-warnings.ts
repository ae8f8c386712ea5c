/** Finds entries of `packs` that are valid, but may surprise their author. `sluice check` and the log report them. */
import { upstreamSchema } from '../../model/definitions/definitions.ts';
import { soundFields } from '../../model/definitions/sound-fields.ts';
import { findPackEntry } from './pack-element.ts';

export interface PackWarning {
  /** Counts from the upstream. */
  readonly pointer: string;
  readonly message: string;
}

/** @param definition of an upstream, as it was given */
export function packWarnings(definition: unknown): PackWarning[] {
  const { packs = [], idempotency_header } = soundFields(upstreamSchema, definition);
  return packs.flatMap((entry, at) => {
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
}
