/** Finds the stored definitions that this version cannot read. After the first search, it reads only those that have changed. */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { readDefinition, unreadableRemedy } from '../../engine/decisions/definitions/read-stored.ts';
import { unreadableObstacle } from '../../engine/decisions/reports/obstacle.ts';
import { rateLimitJson } from '../../engine/io/definitions/stored-definitions.ts';
import type { DefinitionKind } from '../../engine/model/definitions/definitions.ts';
import type { Logger } from '../../system/logger.ts';

type Unreadable = ReturnType<typeof unreadableObstacle>;

const subjects = { upstreams: 'upstream', queues: 'queue', rate_limits: 'limit' } as const;

interface Row {
  readonly kind: DefinitionKind;
  readonly name: string;
  readonly definition: unknown;
  /** As a text, because a Date has no microseconds. */
  readonly updatedAt: string;
}

const selectChanged = `
  select d.kind, d.name, d.definition, greatest(d.updated_at, $1)::text as "updatedAt"
    from (select 'upstreams' as kind, name, definition, updated_at from sluice.upstreams
          union all
          select 'queues', name, definition, updated_at from sluice.queues
          union all
          select 'rate_limits', name, ${rateLimitJson}, updated_at from sluice.rate_limits r
           where deleted_at is null and not ${fn}.is_job_limit(name)) d
   where d.updated_at > $1::timestamptz or d.name = any ($2::text[])
   order by d.updated_at`;

export class UnreadableDefinitions {
  #found: readonly Unreadable[] = [];
  /** Changes take place one at a time, so none with an earlier time can commit later. */
  #readUntil = '-infinity';
  #searchedForMs = 0;

  /** Searches once for each snapshot, and logs each new finding. */
  async at(takenAt: Date, database: Database, logger: Logger | undefined): Promise<readonly Unreadable[]> {
    if (takenAt.getTime() === this.#searchedForMs) return this.#found;
    const rows = await database.query<Row>(selectChanged, [this.#readUntil, this.#found.map(({ name }) => name)]);
    const logged = new Set(this.#found.map(({ why }) => why));
    this.#searchedForMs = takenAt.getTime();
    this.#readUntil = rows.at(-1)?.updatedAt ?? this.#readUntil;
    this.#found = rows.flatMap(({ kind, name, definition }) => {
      const why = readDefinition(kind, name, definition).unreadable;
      return why === null ? [] : [unreadableObstacle(subjects[kind], name, why)];
    });
    for (const { why } of this.#found) if (!logged.has(why)) logger?.warn({ remedy: unreadableRemedy }, why);
    return this.#found;
  }
}
