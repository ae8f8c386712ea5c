/** The upstreams that the page offers. Only the scope `admin` lists them; other keys get the names in their tenant's latest batches. */
import type { ListBatchesData, ListUpstreamsData } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { type Polled, usePolled } from '../poll.ts';

const latestBatches = 25;

export function useUpstreamNames(): Polled<readonly string[]> {
  const [path, limit] = may('admin') ? ['/admin/upstreams', 1_000] : ['/v1/batches', latestBatches];
  const { data, ...rest } = usePolled<ListUpstreamsData | ListBatchesData>(path, { limit });
  const names = data?.items.flatMap((item) => ('batch_id' in item ? item.upstreams : [item.name]));
  return { ...rest, ...(names && { data: [...new Set(names)] }) };
}
