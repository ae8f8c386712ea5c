/** Rate limits of about 60 calls a second, on an API that responds after 50 to 250 ms. */
import type { ArrivedRequest } from '../../src/simulator/request-log.ts';
import type { Side } from './side-by-side.ts';

export interface EverydayLimit {
  readonly definition: { readonly limit: number; readonly per: number; readonly [field: string]: unknown };
  readonly pace?: 'even';
  readonly accounts?: number;
  /** The guarantee: the most calls of one account whose first and last are this far apart. */
  bound(seconds: number): number;
}

const sixty = { limit: 60, per: 1 };
const sliding: EverydayLimit = { definition: sixty, bound: (seconds) => 60 * (Math.floor(seconds) + 1) };
/** The shortest permit. Permits grow on a busy machine, and the bucket's guarantee then allows more. */
const permitSeconds = 0.04;

export const everydayLimits: Readonly<Record<string, EverydayLimit>> = {
  // The API cannot see where a window begins, so each window that an interval can touch counts.
  fixed: { definition: { ...sixty, algorithm: 'fixed_window' }, bound: (seconds) => 60 * (Math.ceil(seconds) + 1) },
  sliding,
  bucket: {
    definition: { ...sixty, algorithm: 'token_bucket', burst: 2 },
    bound: (seconds) => Math.floor(2 + 60 * (seconds + permitSeconds)),
  },
  even: { ...sliding, pace: 'even' },
  accounts: {
    definition: { limit: 1, per: 3, by_partition: true },
    accounts: 200,
    bound: (seconds) => Math.floor(seconds / 3) + 1,
  },
};

/** Declares an upstream and its limit, both named `id`. */
export async function declareLimited(
  { client, upstream }: Side,
  id: string,
  { definition, pace }: EverydayLimit,
  fields: object = {},
): Promise<void> {
  await upstream.setFaults({ slow: 1, slowMs: [50, 250] });
  await client.putUpstream(id, `${upstream.url}/${id}`, { pace, ...fields });
  await client.putRateLimit(id, { ...definition, upstreams: [id] });
}

export async function readCalls({ upstream }: Side, id: string): Promise<ArrivedRequest[]> {
  return (await upstream.log()).requests.filter(({ path }) => path.startsWith(`/${id}/`));
}
