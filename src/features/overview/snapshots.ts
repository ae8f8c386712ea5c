/**
 * Keeps the snapshot of the service fresh. Every process has this duty, and the database lets one process take each snapshot.
 * Readers get the stored one. If it is older than a second, they may trigger a new one. These snapshots use at most a
 * fiftieth of one processor, whatever the number of readers. No reader waits long for a write, because commits can hang.
 */
import { commitsHangSince, type Database, DatabaseUnavailableError } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { readDefinition, unreadableRemedy } from '../../engine/decisions/definitions/read-stored.ts';
import { unreadableObstacle } from '../../engine/decisions/reports/obstacle.ts';
import { rateLimitJson } from '../../engine/io/definitions/stored-definitions.ts';
import type { DefinitionKind } from '../../engine/model/definitions/definitions.ts';
import type { Clock } from '../../system/clock.ts';
import { deadlines } from '../../system/deadlines.ts';
import type { Logger } from '../../system/logger.ts';
import { isStale, refreshEveryMs, type Snapshot } from '../advice/snapshot.ts';
import { readSnapshot, refreshSnapshot, takeSnapshot } from './read-snapshot.ts';

/** Readers do not trigger a new snapshot before this age. */
const youngestMs = 1_000;
const leastShare = 50;
/** A reader waits for a new snapshot if the last one took no longer than this. After a change, it accepts the second time. */
const quickMs = 20;
const quickAfterChangeMs = 500;

export interface SnapshotDependencies {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger?: Logger;
}

type Unreadable = ReturnType<typeof unreadableObstacle>;

const subjects = { upstreams: 'upstream', queues: 'queue', rate_limits: 'limit' } as const;

interface DefinitionRow {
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

export class Snapshots {
  readonly #deps: SnapshotDependencies;
  readonly #unreadable = new UnreadableDefinitions();
  #refreshing: Promise<void> | undefined;
  #last: Snapshot | undefined;
  #changes = 0;
  /** How many of the changes the stored snapshot is known to contain. */
  #changesTaken = 0;

  constructor(deps: SnapshotDependencies) {
    this.#deps = deps;
  }

  /** Takes a new snapshot, unless the stored one is young. */
  refreshIfOld(): Promise<void> {
    return this.#refresh(refreshEveryMs);
  }

  /** An operator has changed something, and should see the effect in the next read. */
  noteChange(): void {
    this.#changes += 1;
  }

  /** The latest snapshot. With an `error`, it is the last one that this process has read, if any. */
  async latest(): Promise<{ readonly snapshot: Snapshot | undefined; readonly error: unknown }> {
    try {
      const snapshot = await this.within(deadlines.snapshotMs, this.read());
      if (snapshot !== undefined) return { snapshot, error: null };
      throw new DatabaseUnavailableError(new Error(`it has not answered for ${deadlines.snapshotMs / 1000} s`));
    } catch (error) {
      return { snapshot: this.#last, error };
    }
  }

  /** The latest snapshot. Throws DatabaseUnavailableError. */
  async read(): Promise<Snapshot> {
    const { database, logger } = this.#deps;
    let stored = await readSnapshot(database);
    this.#last = stored ?? this.#last;
    const renewal = commitsHangSince(database) === undefined ? this.#renewal(stored) : undefined;
    if (renewal !== undefined) {
      await this.within(deadlines.snapshotMs / 2, renewal);
      stored = await readSnapshot(database);
    }
    const snapshot = stored ?? (await takeSnapshot(database));
    this.#last = { ...snapshot, unreadable: await this.#unreadable.at(snapshot.takenAt, database, logger) };
    return this.#last;
  }

  /** Starts a refresh if one is due. Returns it if the reader should wait for it. */
  #renewal(stored: Snapshot | undefined): Promise<void> | undefined {
    if (stored === undefined || (this.#changes > this.#changesTaken && stored.tookMs <= quickAfterChangeMs)) {
      // A refresh that is under way may have begun before the change.
      return (this.#refreshing ?? Promise.resolve()).then(() => this.#refresh(null));
    }
    const maxAgeMs = Math.max(youngestMs, stored.tookMs * leastShare);
    if (isStale(stored)) return this.#refresh(refreshEveryMs);
    if (stored.ageMs < maxAgeMs) return undefined;
    if (stored.tookMs <= quickMs) return this.#refresh(maxAgeMs);
    this.#refresh(maxAgeMs).catch(() => undefined);
    return undefined;
  }

  #refresh(maxAgeMs: number | null): Promise<void> {
    const changes = this.#changes;
    this.#refreshing ??= refreshSnapshot(this.#deps.database, maxAgeMs)
      .then((isTaken) => {
        if (isTaken) this.#changesTaken = changes;
      })
      .finally(() => {
        this.#refreshing = undefined;
      });
    return this.#refreshing;
  }

  /** undefined: the time has passed first. */
  async within<T>(ms: number, work: Promise<T>): Promise<T | undefined> {
    const ended = new AbortController();
    const late = this.#deps.clock.sleep(ms, ended.signal).then(() => undefined);
    return Promise.race([work, late]).finally(() => ended.abort());
  }
}

/** Finds the stored definitions that this version cannot read. After the first search, it reads only those that have changed. */
class UnreadableDefinitions {
  #found: readonly Unreadable[] = [];
  /** Changes take place one at a time, so none with an earlier time can commit later. */
  #readUntil = '-infinity';
  #searchedForMs = 0;

  /** Searches once for each snapshot, and logs each new finding. */
  async at(takenAt: Date, database: Database, logger: Logger | undefined): Promise<readonly Unreadable[]> {
    if (takenAt.getTime() === this.#searchedForMs) return this.#found;
    const rows = await database.query<DefinitionRow>(selectChanged, [
      this.#readUntil,
      this.#found.map(({ name }) => name),
    ]);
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
