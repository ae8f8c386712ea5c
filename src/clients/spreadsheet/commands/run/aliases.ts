/** Asks the service which upstreams lead to the same account of the same API. */
import { type SluiceClient, SluiceError } from '../../../library/index.ts';

/** The other names of an upstream. undefined: the upstream is deleted, or the API key may not read or use it. */
export async function aliasesOf(
  client: SluiceClient,
  name: string,
  signal: AbortSignal,
): Promise<string[] | undefined> {
  try {
    return await client.upstreamAliases(name, { signal });
  } catch (error) {
    if (error instanceof SluiceError && [403, 404].includes(error.status)) return undefined;
    throw error;
  }
}
