/**
 * Lets jobs continue by themselves after a secret in a file is replaced.
 *
 * Suppose that an API key is read from a file, and the key expires. The API responds with 401, so Sluice stops the
 * lanes that use the key. This class reads the secrets once a second. When the file has a new key, it resumes those
 * lanes (`stops-by-secret.ts`). It also tells a call in progress that its key is outdated, so that a late 401 stops
 * nothing. While no value changes, it does not use the database.
 */
import type { Database } from '../../../db/database.ts';
import type { Clock } from '../../../system/clock.ts';
import type { Logger } from '../../../system/logger.ts';
import type { ReadSecret } from '../../decisions/credentials/fill-secrets.ts';
import type { Vault } from '../../decisions/credentials/vault.ts';
import { resumeLanesOfSecrets } from './stops-by-secret.ts';

const intervalMs = 1_000;
/**
 * A 401 may still be on its way to the database when a secret changes. So the stopped lanes are checked a second time,
 * this many seconds later.
 */
const roundsUntilSecondLook = 3;

export interface SecretWatchOptions {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly vault: Vault;
  readonly readSecret: ReadSecret;
  /** When the file of each secret was last written before the start, in milliseconds since 1970. */
  readonly filesWrittenMs: ReadonlyMap<string, number>;
  readonly onResumed: () => void;
}

/** Follows the secrets of one call. */
export interface WatchedCall {
  readonly readSecret: ReadSecret;
  /** After the call: whether a value that it has used is outdated. Never throws. */
  usedOldValue(): Promise<boolean>;
}

export class SecretWatch {
  readonly #options: SecretWatchOptions;
  readonly #secrets = new Map<string, { readonly value: string | undefined; readonly changedAtMs: number }>();
  /** The last look at the stopped lanes. */
  #looking: Promise<void> = Promise.resolve();
  /** Rounds until the next look; 0 or less: none is planned. */
  #roundsLeft = 0;

  constructor(options: SecretWatchOptions) {
    this.#options = options;
    const { clock, readSecret, filesWrittenMs } = options;
    for (const [name, writtenMs] of filesWrittenMs) {
      const changedAtMs = clock.monotonicMs() - Math.max(0, clock.wallMs() - writtenMs);
      this.#secrets.set(name, { value: readSecret(name), changedAtMs });
    }
    // Finds what has changed while no process ran.
    this.#look();
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.#notice(this.#secrets.keys());
      this.#roundsLeft -= 1;
      if (this.#roundsLeft === 0) this.#look();
      await this.#looking;
      await this.#options.clock.sleep(intervalMs, signal);
    }
  }

  watchCall(): WatchedCall {
    const used = new Map<string, string | undefined>();
    return {
      readSecret: (name) => {
        const value = this.#options.readSecret(name);
        if (this.#secrets.has(name)) used.set(name, value);
        return value;
      },
      usedOldValue: async () => {
        if (used.size === 0) return false;
        this.#notice(used.keys());
        // Wait until the lanes are resumed. If a call with the new secret succeeded in a lane that is still stopped,
        // Sluice would blame the 401 on the refused job, and that job would fail.
        await this.#looking;
        return [...used].some(([name, value]) => value !== this.#secrets.get(name)!.value);
      },
    };
  }

  #notice(names: Iterable<string>): void {
    const { clock, readSecret } = this.#options;
    let hasChanged = false;
    for (const name of names) {
      const value = readSecret(name);
      if (value === this.#secrets.get(name)!.value) continue;
      this.#secrets.set(name, { value, changedAtMs: clock.monotonicMs() });
      hasChanged = true;
    }
    if (!hasChanged) return;
    this.#roundsLeft = roundsUntilSecondLook;
    this.#look();
  }

  #look(): void {
    const { database, clock, logger, vault, onResumed } = this.#options;
    const changedAgoMs = (name: string) => clock.monotonicMs() - (this.#secrets.get(name)?.changedAtMs ?? -Infinity);
    this.#looking = this.#looking
      .then(async () => {
        const lanes = await resumeLanesOfSecrets(database, vault, changedAgoMs);
        if (lanes === 0) return;
        logger.info({ lanes }, 'stopped lanes continue, because the file of a secret has changed');
        onResumed();
      })
      .catch((err: unknown) => {
        logger.warn({ err }, 'the lanes of a changed secret could not be resumed; trying again');
        this.#roundsLeft = roundsUntilSecondLook;
      });
  }
}
