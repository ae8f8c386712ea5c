/** Items of a batch that were not accepted for the same reason, as a card. */
import type { RefusedGroup } from '../../library/generated/api-types.ts';
import { counted } from '../format.ts';
import { Problem } from '../problem.tsx';
import { link } from '../route.ts';

export function RefusedItems({ group, batchId }: { readonly group: RefusedGroup; readonly batchId: string }) {
  const { verdict, field, message, items, index, idempotency_key, label, advice } = group;
  const why = verdict === 'conflict' ? 'the key was used for a different request' : `${field.slice(1)} ${message}`;
  return (
    <Problem
      state="rejected"
      title={`${counted(items, 'item')} not accepted: ${why}`}
      action={
        <a class="button" href={link('batches', batchId, { verdict })}>
          Show the items
        </a>
      }
    >
      <p>{advice.replace(/ GET \S+\?verdict=.*/, '')}</p>
      <p class="under">For example {label ?? idempotency_key ?? `item ${index}`}</p>
    </Problem>
  );
}
