/** The callbacks of a batch. Each is a job, whose page shows the attempts to deliver it. */
import type { BatchProgress } from '../../library/generated/api-types.ts';
import { words } from '../format.ts';
import { Failure } from '../notice.tsx';
import { link } from '../route.ts';
import { State } from '../state.tsx';
import { Table } from '../table.tsx';
import { At } from '../time.tsx';

export function Callbacks({ batch: { callbacks, unsent_callbacks: unsent } }: { readonly batch: BatchProgress }) {
  if (callbacks === undefined && unsent === undefined) return null;
  return (
    <section>
      <h2>Callbacks</h2>
      {unsent?.map(({ event, message, created_at }) => (
        <Failure key={created_at}>
          The callback “{words(event)}” of <At time={created_at} /> could not be sent: {message}.
        </Failure>
      ))}
      {callbacks !== undefined && (
        <Table
          caption="Callbacks, newest first"
          columns={[
            ['Event', ({ job_id, event }) => <a href={link('jobs', job_id)}>{words(event)}</a>],
            [
              'State',
              ({ state }) => <State is={state} word={state === 'succeeded' ? 'delivered' : state} />,
              'sentence',
            ],
            ['Time', ({ created_at }) => <At time={created_at} />, 'trend'],
          ]}
          items={callbacks}
          keyOf={({ job_id }) => job_id}
          empty="No callback yet."
        />
      )}
    </section>
  );
}
