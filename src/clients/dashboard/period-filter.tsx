/** The filter by time. The address holds instants, so a link to "yesterday" shows the same jobs on any day and in any time zone. */

import { useLayoutEffect, useRef } from 'preact/hooks';
import { setFilters } from './filters.tsx';
import { toOptions } from './markup.tsx';
import { route } from './route.ts';
import { nowMs } from './time.tsx';

export type Period = { readonly since: string | undefined; readonly until: string | undefined };

/** Days begin at local midnight. */
export function namedPeriods(): Record<string, Period> {
  const now = new Date(nowMs.peek());
  const midnight = (daysAgo: number) =>
    new Date(now.getFullYear(), now.getMonth(), now.getDate() - daysAgo).toISOString();
  return {
    all: { since: undefined, until: undefined },
    'last hour': { since: new Date(new Date(now).setSeconds(0, 0) - 3_600_000).toISOString(), until: undefined },
    today: { since: midnight(0), until: midnight(-1) },
    yesterday: { since: midnight(1), until: midnight(0) },
    'last 7 days': { since: midnight(7), until: undefined },
  };
}

export function PeriodFilter() {
  const { since, until } = route.value.query;
  const periods = namedPeriods();
  const [chosen = 'custom'] =
    Object.entries(periods).find(([, each]) => each.since === since && each.until === until) ?? [];
  return (
    <>
      <label>
        Time
        <select value={chosen} onChange={({ currentTarget }) => setFilters(namedPeriods()[currentTarget.value] ?? {})}>
          {toOptions([...new Set([...Object.keys(periods), chosen])].map((name) => [name, name]))}
        </select>
      </label>
      {chosen !== 'all' && (
        <>
          <Bound name="since" label="Accepted from" time={since} />
          <Bound name="until" label="Accepted before" time={until} />
        </>
      )}
    </>
  );
}

interface BoundProps {
  readonly name: keyof Period;
  readonly label: string;
  readonly time: string | undefined;
}

function Bound({ name, label, time }: BoundProps) {
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    const date = new Date(time ?? '');
    // An invalid date gives null.
    const local = new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toJSON()?.slice(0, 16) ?? '';
    if (input.current!.value !== local) input.current!.value = local;
  }, [time]);
  return (
    <label class="instant">
      {label}
      <input
        ref={input}
        type="datetime-local"
        onChange={({ currentTarget: { value } }) => value !== '' && setFilters({ [name]: new Date(value).toJSON() })}
        // The value is also empty while a person is in the middle of a date.
        onBlur={({ currentTarget: { value } }) => value === '' && setFilters({ [name]: undefined })}
      />
    </label>
  );
}
