/**
 * The starts in each period of a limit, against a line at the limit. It is SVG without a viewBox: positions are percentages, so the
 * text keeps its size at every width. Every mark has a shape of its own, and a table has the same figures.
 */
import { useEffect, useState } from 'preact/hooks';
import type { RateWindow, RateWindowPeriods } from '../client/api-types.ts';
import { systemClock } from '../system/clock.ts';
import { call } from './api.ts';
import { axisOf, type Period, periodName, summaryOf, timeLabel } from './chart-text.ts';
import { count, counted } from './format.ts';
import { Loaded } from './notice.tsx';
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

const share = (part: number) => `${(100 * part).toFixed(2)}%`;

function Figure({ history }: { readonly history: RateWindowPeriods }) {
  const { periods, quota, bound, pace } = history;
  const { top, ticks } = axisOf(history);
  const x = (place: number) => share(place / periods.length);
  const y = (value: number) => share(1 - value / top);
  const hasBurst = bound !== null && quota !== null && bound > quota;
  const pacedFrom = pace === null ? -1 : periods.findIndex(({ to }) => to > pace.since);
  const last = periods.length - 1;
  const summary = summaryOf(history);
  return (
    <figure class="periods">
      <p class="under">
        Starts per {periodName(history)}
        {history.partition_key !== null && `, for ${history.partition_key}`}
      </p>
      <svg class="plot" role="img" aria-label={summary}>
        <pattern id="hatch" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
          <path class="hatch" d="M1 0v6" />
        </pattern>
        {periods.map(
          ({ cooling }, at) => cooling && <rect key={at} class="cooling" x={x(at)} width={x(1)} height="100%" />,
        )}
        {ticks.map(([value, label]) => (
          <g key={value}>
            <line class={value === 0 ? 'axis' : 'grid'} x2="100%" y1={y(value)} y2={y(value)} />
            <text x={-6} y={y(value)} dy="0.35em" text-anchor="end">
              {label}
            </text>
          </g>
        ))}
        <Bars history={history} top={top} />
        {hasBurst && <line class="refill" x1={x(firstAfterChange(history))} x2="100%" y1={y(quota)} y2={y(quota)} />}
        {bound !== null && (
          <text class="named" x="100%" y={y(bound)} dy={-6} text-anchor="end">
            {hasBurst ? 'limit with burst' : 'limit'} {count(bound)}
          </text>
        )}
        {pacedFrom >= 0 && <line class="pace" x1={x(pacedFrom)} x2="100%" y1={-16} y2={-16} />}
        {periods.map(
          ({ throttles }, at) =>
            throttles > 0 && (
              // biome-ignore lint/a11y/noSvgWithoutTitle: a part of the picture, which has a label
              <svg key={at} x={x(at + 0.5)} y={-10}>
                <path class="throttle" d="M-4 0h8l-4 8z" />
              </svg>
            ),
        )}
        {[...new Set([0, Math.round(last / 2), last])].map((at) => (
          <g key={at}>
            <line class="axis tick" x1={x(at)} x2={x(at)} y1="100%" y2="103%" />
            <text
              x={at === last && at > 0 ? '100%' : x(at)}
              y="100%"
              dy={20}
              text-anchor={at === 0 ? 'start' : at === last ? 'end' : 'middle'}
            >
              {timeLabel(history, periods[at]!.from)}
            </text>
          </g>
        ))}
        <text x="50%" y="100%" dy={38} text-anchor="middle">
          beginning of the period (UTC)
        </text>
      </svg>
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
  const x = (place: number) => share(place / periods.length);
  const y = (value: number) => share(1 - value / top);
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
              <title>{`${timeLabel(history, from)}: ${counted(starts, 'start')}`}</title>
            </rect>
          ),
      )}
      {bound !== null && <line class="limit" x1={x(firstAfterChange(history))} x2="100%" y1={y(bound)} y2={y(bound)} />}
    </>
  );
}

function Key({ is, children }: { readonly is: string; readonly children: string }) {
  return (
    <li>
      <svg aria-hidden="true">
        {is === 'throttle' ? (
          <path class={is} d="M6 2h8l-4 8z" />
        ) : ['limit', 'refill', 'pace'].includes(is) ? (
          <line class={is} x2="100%" y1={6} y2={6} />
        ) : (
          <rect class={is} x={3} width={14} height={12} />
        )}
      </svg>
      {children}
    </li>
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
      <Bars history={history} top={axisOf(history).top} />
    </svg>
  );
}
