/**
 * Strict mode turns some warnings about a definition into errors. It refuses only a fault that a change introduces, so a definition
 * that was stored without strict mode can still be changed, and its config file still starts.
 */
import { below } from '../../engine/decisions/definitions/check-definitions.ts';
import { type DefinitionKind, upstreamSchema } from '../../engine/model/definitions/definitions.ts';
import { soundFields } from '../../engine/model/definitions/sound-fields.ts';
import type { Issue } from '../../system/errors.ts';
import { membersOf } from '../../system/json/members.ts';
import { unjudgedRecordWarnings } from './repeat-warnings.ts';
import { findWarnings, ignoresBurst } from './warnings.ts';

type Members = Record<string, unknown>;

/** By the code of a refused warning: whether the given definition only keeps the stored value. */
const keepsStored: Readonly<Record<string, (given: Members, stored: Members, warning: Issue) => boolean>> = {
  assumed_idempotency: (given, stored) =>
    soundFields(upstreamSchema, given).idempotency_header === stored.idempotency_header,
  missing_period: () => true,
  ignored_burst: (given, stored) => given.burst === stored.burst && ignoresBurst(stored),
  // The message names the entry, which may have moved.
  unjudged_record: (_, stored, { message }) => unjudgedRecordWarnings(stored).some((old) => old.message === message),
};

/** @param stored undefined: the definition is new */
export function strictIssues(kind: DefinitionKind, given: unknown, stored: object | undefined): Issue[] {
  return findWarnings(kind, given)
    .filter(({ code }) => Object.hasOwn(keepsStored, code))
    .filter(
      (warning) => stored === undefined || !keepsStored[warning.code]!(membersOf(given), membersOf(stored), warning),
    )
    .map((warning) => ({ ...warning, message: `is refused in strict mode, because ${warning.message}` }));
}

/** For a config file and an empty database. Pointers count from the file. */
export function strictIssuesOfFile(file: unknown): Issue[] {
  return (['upstreams', 'rate_limits'] as const).flatMap((kind) =>
    Object.entries(membersOf(membersOf(file)[kind])).flatMap(([name, given]) =>
      below([kind, name], strictIssues(kind, given, undefined)),
    ),
  );
}
