/** The forms of a rate limit: a new one, and a stored one. */

import { useEffect, useState } from 'preact/hooks';
import type { RateLimit } from '../../library/generated/api-types.ts';
import { Crumb } from '../markup.tsx';
import { Loaded } from '../notice.tsx';
import { type Polled, usePolled } from '../poll.ts';
import { namesIn } from '../read-page.ts';
import { link } from '../route.ts';
import { pathOf, rateLimits, upstreams } from './definitions.ts';
import { Create, Delete, Edit, type Kind } from './editor.tsx';
import { InvalidInput } from './form.tsx';
import type { Definition } from './merge.ts';

const isCalendar = ({ algorithm }: Definition) => algorithm === 'calendar_window';

function kindOf(upstreamNames: readonly string[]): Kind {
  return {
    word: 'limit',
    collection: rateLimits,
    key: { member: 'name', label: 'Name', hint: 'Small letters, digits, “.”, “_” and “-”.' },
    members: [
      {
        member: 'limit',
        label: 'Calls',
        kind: 'number',
        nullable: true,
        placeholder: 'no limit',
        hint: 'Or units of cost, such as tokens. 0 pauses.',
        confirm: (_, edited) =>
          edited === null && 'Remove this quota, so that calls start as fast as other limits allow',
      },
      { member: 'per', label: 'Per seconds', kind: 'number', when: (limit) => !isCalendar(limit) },
      {
        member: 'algorithm',
        label: 'Counted',
        kind: 'choice',
        options: [
          ['sliding_window', 'in any period (sliding window)'],
          ['fixed_window', 'in one period after another (fixed window)'],
          ['token_bucket', 'as a rate with a burst (token bucket)'],
          ['calendar_window', 'by the calendar'],
        ],
      },
      {
        member: 'burst',
        label: 'Burst',
        kind: 'number',
        hint: 'The size of the bucket. 0: the calls of one second.',
        when: ({ algorithm, scope }) => algorithm === 'token_bucket' || scope === 'process',
      },
      {
        member: 'calendar',
        label: 'Per',
        kind: 'choice',
        options: [['', 'Choose'], ...['hour', 'day', 'month'].map((unit) => [unit, unit] as const)],
        when: isCalendar,
      },
      { member: 'timezone', label: 'Time zone', placeholder: 'UTC', hint: 'Such as Europe/Paris.', when: isCalendar },
      {
        member: 'max_in_flight',
        label: 'Calls at a time',
        kind: 'number',
        nullable: true,
        placeholder: 'no limit',
        confirm: (_, edited) =>
          edited === null && 'Remove this bound, so that as many calls run at a time as other limits allow',
      },
      { member: 'by_partition', label: 'Count each account or partition key separately', kind: 'tick' },
      {
        member: 'upstreams',
        label: 'Upstreams that it covers',
        kind: 'names',
        options: [...new Set(upstreamNames)].map((name) => [name, name]),
        hint: upstreamNames.length === 0 ? 'There is no upstream yet. Create one first.' : undefined,
      },
    ],
    hasCredentials: false,
    othersHint: 'For example queues, live_reserve, counts_throttles, cost_from and settle_from.',
    check: (definition) => {
      const { limit, per, max_in_flight, updated_at } = definition;
      // The service would keep the stored period.
      if (limit != null && per === undefined && !isCalendar(definition))
        throw new InvalidInput({ pointer: '/per', message: 'is required' });
      const message = 'Enter a number here or under “Calls at a time”. Otherwise, this limit limits nothing.';
      if (updated_at === undefined && limit == null && max_in_flight == null)
        throw new InvalidInput({ pointer: '/limit', message });
    },
    link: (name) => link('limits', name),
  };
}

export function NewLimit({ upstream }: { readonly upstream: string | undefined }) {
  return (
    <>
      <Crumb href={link('limits')}>Limits</Crumb>
      <h1>New limit</h1>
      <section>
        <Loaded from={useUpstreamNames()}>
          {(names) => {
            const covered = names.filter((name) => name === upstream);
            const initial = { limit: null, per: 60, algorithm: 'sliding_window', upstreams: covered, queues: [] };
            return <Create kind={kindOf(names)} initial={initial} />;
          }}
        </Loaded>
      </section>
    </>
  );
}

export function EditLimit({ name }: { readonly name: string }) {
  const names = useUpstreamNames();
  const polled = usePolled<RateLimit>(pathOf(rateLimits, name));
  return (
    <>
      <Crumb href={link('limits', name)}>{name}</Crumb>
      <h1>Edit {name}</h1>
      <Loaded from={names.data === undefined ? (names as Polled<never>) : polled}>
        {(limit) => {
          // It may name an upstream that was deleted, and the user must be able to remove that name.
          const kind = kindOf([...names.data!, ...limit.upstreams]);
          return (
            <>
              <section>
                <Edit kind={kind} name={name} stored={limit} />
              </section>
              <section>
                <Delete kind={kind} name={name} next={link('limits')}>
                  Without {name}, waiting jobs start as fast as their other limits allow.
                </Delete>
              </section>
            </>
          );
        }}
      </Loaded>
    </>
  );
}

function useUpstreamNames(): Polled<string[]> {
  const [names, setNames] = useState<Polled<string[]>>({});
  useEffect(() => {
    namesIn(upstreams).then(
      (data) => setNames({ data }),
      (error) => setNames({ error }),
    );
  }, []);
  return names;
}
