/** Finds the upstreams that lead to the same account of the same API. A call to one of them has the effect of a call to the others. */
import { type SluiceClient, SluiceError, type Upstream } from '../../client/index.ts';
import { isSameAddress } from '../../engine/definitions/definitions.ts';

/** The other names of an upstream. undefined: the upstream is deleted, or the service does not say. */
export async function aliasesOf(
  client: SluiceClient,
  name: string,
  signal: AbortSignal,
): Promise<string[] | undefined> {
  const all: Upstream[] = [];
  try {
    for await (const upstream of client.admin.upstreams.list({ signal })) all.push(upstream);
  } catch (error) {
    if (error instanceof SluiceError && [401, 403, 404].includes(error.status)) return undefined;
    throw error;
  }
  // The service does not show the values of credentials, so those of one type may be the same.
  const accessOf = ({ headers = {}, credentials }: Upstream) =>
    JSON.stringify([
      Object.entries(headers)
        .map(([header, value]) => `${header.toLowerCase()}:${value}`)
        .sort(),
      credentials?.type,
    ]);
  const own = all.find((each) => each.name === name);
  return (
    own &&
    all
      .filter((each) => each !== own && isSameAddress(each.base_url, own.base_url) && accessOf(each) === accessOf(own))
      .map((each) => each.name)
  );
}
