/** The starts in each period of a limit, against a line at the limit. A table has the same figures. */
import { useEffect, useState } from 'preact/hooks';
import { systemClock } from '../../system/clock.ts';
import type { RateWindow, RateWindowPeriods } from '../library/generated/api-types.ts';
import { call } from './api.ts';
import { type Period, periodName, summaryOf, timeLabel, topOf } from './chart-text.ts';
import { count, counted } from './format.ts';
import { Loaded } from './notice.tsx';
import { Key, Marks, Plot, scalesOf, share } from './plot.tsx';
import { usePolled } from './poll.ts';
import { Table } from './table.tsx';
import { At } from './time.tsx';

type Window = Pick<RateWindow, 'limit'> & Partial<Pick<RateWindow, 'partition_key' | 'cooldown'>>;

function pathOf({ limit }: Window): string {
  return `/admin/rate-windows/${encodeURIComponent(limit)}/periods`;
}

/** @param window without a partition key: the busiest window of the limit */
export function Chart({ window }: { readonly window: Window }) {
  return (
    <Loaded from={usePolled<RateWindowPeriods>(pathOf(window), { partition_key: window.partition_key ?? undefined })}>
      {(history) => <Figure history={withCooldown(history, window)} />}
    </Loaded>
  );
}

/** The present cooldown may have another cause than a throttle, such as an outage or a person. */
function withCooldown(history: RateWindowPeriods, { cooldown }: Window): RateWindowPeriods {
  const cools = ({ from, to }: Period) => cooldown != null && to > cooldown.at && from < cooldown.until;
  return { ...history, periods: history.periods.map((each) => ({ ...each, cooling: each.cooling || cools(each) })) };
}

function Figure({ history }: { readonly history: RateWindowPeriods }) {
  const { periods, quota, bound, pace } = history;
  const top = topOf(history);
  const { x, y } = scalesOf(periods, top);
  const hasBurst = bound !== null && quota !== null && bound > quota;
  const pacedFrom = pace === null ? -1 : periods.findIndex(({ to }) => to > pace.since);
  const summary = summaryOf(history);
  return (
    <figure class="periods">
      <p class="under">
        Starts per {periodName(history)}
        {history.partition_key !== null && `, for ${history.partition_key}`}
      </p>
      <Plot label={summary} periods={periods} per={history.per} top={top}>
        <pattern id="hatch" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
          <path class="hatch" d="M1 0v6" />
        </pattern>
        {periods.map(
          ({ cooling }, at) => cooling && <rect key={at} class="cooling" x={x(at)} width={x(1)} height="100%" />,
        )}
        <Bars history={history} top={top} />
        {hasBurst && <line class="refill" x1={x(firstAfterChange(history))} x2="100%" y1={y(quota)} y2={y(quota)} />}
        {bound !== null && (
          <text class="named" x="100%" y={y(bound)} dy={-6} text-anchor="end">
            {hasBurst ? 'limit with burst' : 'limit'} {count(bound)}
          </text>
        )}
        {pacedFrom >= 0 && <line class="pace" x1={x(pacedFrom)} x2="100%" y1={-16} y2={-16} />}
        <Marks is="throttle" where={periods.map(({ throttles }) => throttles > 0)} />
      </Plot>
      <ul class="legend">
        <Key is="starts">starts</Key>
        {bound !== null && <Key is="limit">{hasBurst ? 'limit with burst' : 'limit'}</Key>}
        {hasBurst && <Key is="refill">{`refill of ${count(quota)}`}</Key>}
        {periods.some((each) => each.before_change) && <Key is="earlier">before the limit was set or changed</Key>}
        {periods.some((each) => each.throttles > 0) && <Key is="throttle">throttled by the upstream</Key>}
        {periods.some((each) => each.cooling) && <Key is="cooling">cooldown</Key>}
        {pace !== null && pacedFrom >= 0 && (
          <Key is="pace">{`pace of ${pace.upstream}, now ${Number(pace.per_second.toPrecision(3))} calls per second`}</Key>
        )}
      </ul>
      <Figures history={history} />
      <figcaption>{summary}</figcaption>
    </figure>
  );
}

function firstAfterChange({ periods }: RateWindowPeriods): number {
  return periods.filter((each) => each.before_change).length;
}

/** The line covers only the periods to which it applies. */
function Bars({ history, top }: { readonly history: RateWindowPeriods; readonly top: number }) {
  const { periods, bound } = history;
  const { x, y } = scalesOf(periods, top);
  return (
    <>
      {periods.map(
        ({ from, starts, before_change }, at) =>
          starts > 0 && (
            <rect
              key={from}
              class={before_change ? 'earlier' : 'starts'}
              x={x(at + 0.15)}
              width={x(0.7)}
              y={y(starts)}
              height={share(starts / top)}
            >
              <title>{`${timeLabel(history.per, from)} (${from}): ${counted(starts, 'start')}`}</title>
            </rect>
          ),
      )}
      {bound !== null && <line class="limit" x1={x(firstAfterChange(history))} x2="100%" y1={y(bound)} y2={y(bound)} />}
    </>
  );
}

function Figures({ history }: { readonly history: RateWindowPeriods }) {
  const notesOf = ({ before_change, throttles, cooling }: Period) =>
    [before_change && 'before the change', throttles > 0 && counted(throttles, 'throttle'), cooling && 'cooldown']
      .filter(Boolean)
      .join(', ');
  return (
    <details>
      <summary>Show as a table</summary>
      <Table
        caption="Starts in each period, newest first"
        columns={[
          ['From', ({ from }) => <At time={from} />],
          ['Starts', ({ starts }) => count(starts), 'number'],
          ['Notes', notesOf],
        ]}
        items={[...history.periods].reverse()}
        keyOf={({ from }) => from}
        empty="No period."
      />
    </details>
  );
}

const smallEveryMs = 30_000;
/** A list may have many small charts, so they ask one after the other. */
let turn: Promise<unknown> = Promise.resolve();

/** For a row of a list: the bars and the line. If they cannot be read, the row has no chart. */
export function SmallChart({ window }: { readonly window: Window }) {
  const [history, setHistory] = useState<RateWindowPeriods>();
  useEffect(() => {
    const stop = new AbortController();
    const { signal } = stop;
    const query = { partition_key: window.partition_key ?? undefined, periods: 12 };
    const read = () => call<RateWindowPeriods>('GET', pathOf(window), { query, signal }).then(setHistory);
    void (async () => {
      while (!signal.aborted) {
        if (!document.hidden) turn = turn.then(read).catch(() => undefined);
        await turn;
        await systemClock.sleep(smallEveryMs, signal);
      }
    })();
    return () => stop.abort();
  }, [window.limit, window.partition_key]);
  return history === undefined ? null : (
    <svg class="periods small" role="img" aria-label={summaryOf(history)}>
      <line class="axis" x2="100%" y1="100%" y2="100%" />
      <Bars history={history} top={topOf(history)} />
    </svg>
  );
}
