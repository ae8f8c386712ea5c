/** The button that downloads the table of a batch with its answers. A batch without a stored file has none. */
import { useSignal } from '@preact/signals';
import type { BatchFile } from '../../library/generated/api-types.ts';
import { Action } from '../action.tsx';
import { save } from '../api.ts';
import { percent } from '../format.ts';
import { usePolled } from '../poll.ts';
import { inWorker } from './in-worker.ts';
import { inPageWords } from './option-words.ts';
import type { Step } from './tasks.ts';

export function DownloadTable({ batch }: { readonly batch: { readonly batch_id: string; readonly status: string } }) {
  const batchId = batch.batch_id;
  const file = usePolled<{ file: BatchFile | null }>(`/v1/batches/${batchId}/file/info`).data?.file;
  const share = useSignal<number | undefined>(undefined);
  if (file == null) return null;
  const run = async () => {
    const onStep = (step: Step) => {
      share.value = step.share ?? 0;
    };
    try {
      const { table, name, notes } = await inWorker('download', { batchId, file }, onStep);
      save(table, name);
      const early = ['completed', 'cancelled'].includes(batch.status) ? [] : ['Some rows have no answer yet.'];
      return [`Saved ${name}.`, ...early, ...inPageWords(notes).lines].join(' ');
    } finally {
      share.value = undefined;
    }
  };
  return (
    <Action tenant={null} main run={run}>
      {share.value === undefined ? 'Download the table' : `Writing the table: ${percent(share.value)}`}
    </Action>
  );
}
