/**
 * The nights of a mock shop, judged by its records and calls. The tests of a file share one service. Each has its own upstream,
 * and runs the command with an API key that has only the scopes `submit` and `read`.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { ClientOptions } from '../../../../src/clients/library/index.ts';
import { retentionRound } from '../../../../src/features/retention/retention.ts';
import { useComposedService } from '../../../support/composed-service.ts';
import { eventually, hangMs } from '../../../support/eventually.ts';
import { containing, strictly } from '../../../support/patterns.ts';
import { syncHere } from '../../../support/sync.ts';
import { thisFile } from '../../../support/this-file.ts';
import { startShop } from './shop-api.ts';

/** Prices by SKU. */
export type Prices = Record<string, number>;

export interface RunOptions extends Partial<ClientOptions> {
  /** They follow those of the setup, so they win. */
  readonly flags?: readonly string[];
  readonly signal?: AbortSignal;
  readonly json?: false;
  readonly sleep?: Parameters<typeof syncHere>[3];
  readonly show?: Parameters<typeof syncHere>[4];
}

interface SetupOptions {
  /** Members of the definition. */
  readonly upstream?: object;
  /** For each run. */
  readonly flags?: readonly string[];
}

export const usualFlags = ['--path', '/products', '--delete'];

export function numbered(count: number, price = 1): Prices {
  return Object.fromEntries(Array.from({ length: count }, (_, nth) => [`p${nth}`, price]));
}

export function listOf(prices: Prices): string[] {
  return Object.entries(prices)
    .map(([sku, price]) => `${sku} ${price}`)
    .sort();
}

export function callsFor(method: string, prices: Prices): string[] {
  return Object.keys(prices).map((sku) => `${method} ${sku}`);
}

export async function useShops(secrets: Record<string, string> = {}) {
  const { url, client, database } = await useComposedService(thisFile as Test, secrets);
  const { key } = await client.admin.apiKeys.create({ name: 'sync', scopes: ['submit', 'read'] });
  let shops = 0;

  /** @param first the file of a first night */
  async function setup(t: Test, first?: Prices, { upstream: members, flags: fixed = usualFlags }: SetupOptions = {}) {
    const upstream = `shop-${++shops}`;
    const shop = await startShop(t);
    const folder = mkdtempSync(join(tmpdir(), 'sluice-sync-'));
    t.teardown(() => rmSync(folder, { recursive: true }));
    const state = join(folder, 'products.sync');
    const retry = { max_attempts: 2, base_ms: 10, cap_ms: 10 };
    const definition = { idempotency_header: null, timeout_ms: hangMs, retry, ...members };
    const declare = (more = {}, name = upstream) => client.putUpstream(name, shop.url, { ...definition, ...more });
    await declare();

    let files = 0;
    function write(text: string | Uint8Array, extension = 'csv'): string {
      const path = join(folder, `${++files}.${extension}`);
      writeFileSync(path, text);
      return path;
    }
    const table = (header: string, cells: object) => write([header, ...Object.entries(cells), ''].join('\n'));

    /** @param file prices, or a path */
    function argumentsOf(file: Prices | string, flags: readonly string[] = []): string[] {
      const path = typeof file === 'string' ? file : table('sku,price', file);
      return [path, '--upstream', upstream, '--key-column', 'sku', '--state', state, ...fixed, ...flags];
    }

    async function run(file: Prices | string, { flags = [], signal, json, sleep, show, ...options }: RunOptions = {}) {
      const args = argumentsOf(file, json === false ? flags : [...flags, '--json']);
      const ended = await syncHere(args, { baseUrl: url, apiKey: key, attempts: 1, ...options }, signal, sleep, show);
      return { ...ended, report: json === false ? {} : JSON.parse(ended.stdout || '{}') };
    }

    /** Checks the exit code, the calls since the last check, and the trouble of each key. */
    async function night(file: Prices | string, code: number, calls: string[], troubles = {}, options?: RunOptions) {
      const ended = await run(file, options);
      const found = Object.fromEntries((ended.report.troubles ?? []).map(({ key, trouble }) => [key, trouble]));
      t.strictSame(
        { code: ended.code, calls: shop.calls.splice(0).sort(), troubles: found, error: ended.report.error },
        { code, calls: calls.toSorted(), troubles, error: undefined },
        `exit code ${code} after ${calls.slice(0, 5).join(', ') || 'no call'}`,
      );
      return ended;
    }

    /** The run exits with 0 after these calls, and the API equals the file. */
    async function synced(prices: Prices, calls: string[], options?: RunOptions) {
      const ended = await night(prices, 0, calls, {}, options);
      t.strictSame(shop.list(), listOf(prices), 'the API equals the file');
      return ended;
    }

    /** Checks that the run only reads from the service, and leaves the state as it is. */
    async function readOnly(file: Prices | string, options: RunOptions = {}) {
      const read = () => existsSync(state) && readFileSync(state, 'utf8');
      const before = read();
      const writes: string[] = [];
      const ended = await run(file, {
        ...options,
        flags: ['--max-wait', '0s', ...(options.flags ?? [])],
        fetch(input, init) {
          if (isWrite(input, init)) writes.push(String(input));
          return (options.fetch ?? fetch)(input, init);
        },
      });
      t.strictSame({ writes, state: read() }, { writes: [], state: before }, 'nothing is sent or stored');
      return ended;
    }

    /** A guard stops the run with this message. */
    async function refused(file: Prices | string, message: RegExp | string, options?: RunOptions) {
      const ended = await readOnly(file, options);
      t.match(ended, strictly({ code: 2, stderr: containing(message) }), `refused: ${message}`);
      return ended;
    }

    async function jobs(filter: object = {}) {
      const found = [];
      for await (const job of client.listJobs({ upstream, ...filter })) found.push(job);
      return found;
    }

    /** The jobs that the service shows to a person. */
    async function deadLetters() {
      return (await jobs()).filter((job) => ['failed', 'held'].includes(job.state) && job.dismissed_at === null);
    }

    if (first !== undefined) await synced(first, callsFor('POST', first), { flags: ['--new'] });
    return {
      ...{ shop, upstream, state, declare, write, argumentsOf },
      ...{ run, night, synced, readOnly, refused, jobs, deadLetters },
      /** The flags that adopt these ids, by SKU. */
      adopting: (ids: Record<string, string>) => ['--adopt', table('sku,api_id', ids)],
      /** Of a record's newest job. */
      jobOf: async (sku: string) =>
        (await jobs()).filter((job) => job.metadata?.key === sku).sort((a, b) => (a.job_id < b.job_id ? 1 : -1))[0],
      callsEnd: () =>
        eventually('the end of the calls', async () =>
          (await jobs()).every((job) => !['scheduled', 'ready', 'running'].includes(job.state)),
        ),
    };
  }

  /** As if the retention of keys had passed, or that of batches too. Returns how many of these are deleted. */
  async function expire(what: 'keys' | 'batches'): Promise<number> {
    const policy = { retentionDays: what === 'batches' ? 0 : 30, keyRetentionDays: 0 };
    let count = 0;
    for await (const deleted of retentionRound(database, policy, 1_000)) count += deleted[what];
    return count;
  }

  return { url, key, client, database, setup, expire };
}

export function isWrite(input: unknown, init?: RequestInit): boolean {
  return (init?.method ?? 'GET') !== 'GET' && !String(input).includes('dry_run=true');
}

export function isSubmission(input: unknown, init?: RequestInit): boolean {
  return isWrite(input, init) && String(input).endsWith('/v1/batches');
}

/** Kills a run before or after the first request that fits. */
export function killed(when: 'before' | 'after', fits: typeof isSubmission): RunOptions {
  const kill = new AbortController();
  return {
    signal: kill.signal,
    async fetch(input, init) {
      if (!fits(input, init)) return fetch(input, init);
      if (when === 'after') await (await fetch(input, init)).arrayBuffer();
      kill.abort();
      throw kill.signal.reason;
    },
  };
}
