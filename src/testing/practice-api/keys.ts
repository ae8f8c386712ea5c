/**
 * How the practice API treats idempotency keys. `KeyStore` remembers a value for a key, and `KeyGuard` acts as the
 * idempotency middleware of a real API: it answers a repeat before any rule or fault sees the call.
 */
import type { Content } from './reply.ts';
import type { ArrivedRequest } from './request-log.ts';

export interface KeyOptions {
  /** A repeat gets a 409 while the `delayMs` or `gate` of an earlier call lasts. */
  readonly conflicts?: boolean;
  /** Each repeat gets the key's first response, even an error, with `Idempotent-Replayed: true`. */
  readonly storesErrors?: boolean;
  /** A key is forgotten this long after the arrival of the call that stored it. Default: never. */
  readonly ttlMs?: number;
}

export class KeyStore<Value> {
  readonly #ttlMs: number;
  readonly #entries = new Map<string, { readonly value: Value; readonly expiresMs: number }>();

  constructor({ ttlMs = Number.POSITIVE_INFINITY }: KeyOptions = {}) {
    this.#ttlMs = ttlMs;
  }

  get({ key, arrivedMs }: ArrivedRequest): Value | undefined {
    const entry = key === null ? undefined : this.#entries.get(key);
    return entry !== undefined && arrivedMs < entry.expiresMs ? entry.value : undefined;
  }

  set({ key, arrivedMs }: ArrivedRequest, value: Value): void {
    if (key !== null) this.#entries.set(key, { value, expiresMs: arrivedMs + this.#ttlMs });
  }

  hasEverStored(key: string): boolean {
    return this.#entries.has(key);
  }
}

export class KeyGuard {
  readonly #options: KeyOptions;
  readonly #running = new Set<string | null>();
  readonly #firstResponses: KeyStore<Content>;

  constructor(options: KeyOptions = {}) {
    this.#options = options;
    this.#firstResponses = new KeyStore(options);
  }

  /** null: the API handles the call. */
  intercept(call: ArrivedRequest): { outcome: 'refused' | 'replayed'; content: Content } | null {
    if (this.#running.has(call.key)) {
      return { outcome: 'refused', content: { status: 409, headers: [], body: '{"error":"key_in_use"}' } };
    }
    const first = this.#firstResponses.get(call);
    if (first === undefined) return null;
    return { outcome: 'replayed', content: { ...first, headers: [...first.headers, ['Idempotent-Replayed', 'true']] } };
  }

  /** Notes a call that the API handles until `work` ends. */
  track(call: ArrivedRequest, content: Content, work: Promise<void>): void {
    if (this.#options.storesErrors) this.#firstResponses.set(call, content);
    if (!this.#options.conflicts || call.key === null) return;
    this.#running.add(call.key);
    void work.then(() => this.#running.delete(call.key));
  }
}
