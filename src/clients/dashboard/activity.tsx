/**
 * The last hour or day of the service or of one upstream: calls by outcome, and the backlog. They have separate plots, because
 * a backlog can be a thousand times the calls of a minute. Marks show failures and throttles that are too few for a visible bar.
 * An upstream also has its latency, its live calls and the size of its packs.
 */
import { signal } from '@preact/signals';
import { useState } from 'preact/hooks';
import type { History } from '../library/generated/api-types.ts';
import {
  backlogSummary,
  callsSummary,
  gapsOf,
  latencySummary,
  type Outcome,
  outcomes,
  type Period,
  packsSummary,
  periodText,
  secondsOf,
  total,
  wordsFor,
} from './activity-text.ts';
import { count, duration, shortCount } from './format.ts';
import { LiveCalls } from './live-calls.tsx';
import { Loaded } from './notice.tsx';
import { Key, Marks, Plot, Sample, scalesOf, share } from './plot.tsx';
import { usePolled } from './poll.ts';
import { type Column, Table } from './table.tsx';
import { At } from './time.tsx';

const ranges = { hour: 'Last hour', day: 'Last day' } as const;
/** The choice holds for all pages. */
const range = signal<History['range']>('hour');

/** Has its own heading. @param upstream without it: all upstreams together */
export function Activity({ upstream }: { readonly upstream?: string }) {
  const polled = usePolled<History>('/admin/history', { range: range.value, upstream });
  return (
    <section class="activity periods">
      <div class="heading">
        <h2>Activity</h2>
        <div class="ranges">
          {(['hour', 'day'] as const).map((each) => (
            <button
              key={each}
              type="button"
              aria-pressed={range.value === each}
              onClick={() => {
                range.value = each;
              }}
            >
              {ranges[each]}
            </button>
          ))}
        </div>
      </div>
      <Loaded from={polled}>
        {(history) => (
          <>
            {upstream !== undefined && <LiveCalls history={history} />}
            {upstream !== undefined && history.packs && <p>{packsSummary(history.packs, history.range)}</p>}
            <div class="plots">
              <Calls history={history} />
              <Backlog history={history} />
              {upstream !== undefined && <Latency history={history} />}
            </div>
            <Figures periods={history.periods} />
          </>
        )}
      </Loaded>
    </section>
  );
}

const topOf = (values: readonly number[]) => 1.05 * Math.max(4, ...values);
const markOf = { successes: null, throttles: 'throttle', failures: 'failure' } as const;

function Calls({ history }: { readonly history: History }) {
  const { periods } = history;
  const top = topOf(periods.map((period) => total([period])));
  const { x, y } = scalesOf(periods, top);
  const gaps = gapsOf(periods, 'successes');
  return (
    <figure>
      <h3>Calls per {history.range === 'hour' ? 'minute' : 'half hour'}</h3>
      <Plot label={callsSummary(history)} periods={periods} per={secondsOf(periods[0]!)} top={top}>
        <pattern id="stripes" width="3" height="3" patternUnits="userSpaceOnUse" patternTransform="rotate(-45)">
          <path class="stripes" d="M0 1h3" />
        </pattern>
        <pattern id="dots" width="5" height="5" patternUnits="userSpaceOnUse">
          <circle class="dots" cx="2" cy="2" r="0.7" />
        </pattern>
        <Gaps where={gaps} />
        {periods.flatMap((period, at) =>
          outcomes.map(
            (outcome, nth) =>
              total([period], [outcome]) > 0 && (
                <rect
                  key={`${period.from} ${outcome}`}
                  class={outcome}
                  x={x(at + 0.15)}
                  width={x(0.7)}
                  y={y(total([period], outcomes.slice(0, nth + 1)))}
                  height={share(total([period], [outcome]) / top)}
                />
              ),
          ),
        )}
        <Marks is="throttle" where={periods.map(({ throttles }) => Boolean(throttles))} />
        <Marks is="failure" where={periods.map(({ failures }) => Boolean(failures))} />
        <Hovers periods={periods} />
      </Plot>
      <ul class="legend">
        {outcomes.map((outcome) => (
          <Key key={outcome} is={outcome}>
            {markOf[outcome] !== null && <Sample is={markOf[outcome]} />}
            <b>{shortCount(total(periods, [outcome]))}</b> {wordsFor(outcome, periods)}
          </Key>
        ))}
        {gaps.includes(true) && <Key is="gap">no data</Key>}
      </ul>
    </figure>
  );
}

function Backlog({ history }: { readonly history: History }) {
  const { periods } = history;
  const backlogs = periods.map(({ backlog }) => backlog ?? 0);
  const top = topOf(backlogs);
  const { x, y } = scalesOf(periods, top);
  const gaps = gapsOf(periods, 'backlog');
  return (
    <figure>
      <h3>Backlog</h3>
      <Plot label={backlogSummary(history)} periods={periods} per={secondsOf(periods[0]!)} top={top}>
        <Gaps where={gaps} />
        {periods.map(
          ({ from, backlog }, at) =>
            backlog !== null && (
              <g key={from}>
                <rect class="backlog" x={x(at)} width={x(1)} y={y(backlog)} height={share(backlog / top)} />
                <line class="level" x1={x(at)} x2={x(at + 1)} y1={y(backlog)} y2={y(backlog)} />
                <line class="level" x1={x(at)} x2={x(at)} y1={y(periods[at - 1]?.backlog ?? backlog)} y2={y(backlog)} />
              </g>
            ),
        )}
        <Hovers periods={periods} />
      </Plot>
      <ul class="legend">
        <Key is="backlog">
          waiting jobs, <b>{shortCount(Math.max(...backlogs))}</b> at the peak
        </Key>
        {gaps.includes(true) && <Key is="gap">no data</Key>}
      </ul>
    </figure>
  );
}

const percentiles = [
  { figure: 'p95_ms', style: 'slow', name: '95th percentile' },
  { figure: 'median_ms', style: 'median', name: 'median' },
] as const;

function Latency({ history }: { readonly history: History }) {
  const { periods, latency: overall } = history;
  const topMs = topOf(periods.map(({ latency }) => latency?.p95_ms ?? 0));
  const [unit, unitMs] = topMs < 4000 ? ['milliseconds', 1] : ['seconds', 1000];
  const { x, y } = scalesOf(periods, topMs);
  return (
    <figure>
      <h3>Latency in {unit}</h3>
      <Plot label={latencySummary(history)} periods={periods} per={secondsOf(periods[0]!)} top={topMs / unitMs}>
        <Gaps where={gapsOf(periods, 'successes')} />
        {percentiles.flatMap(({ figure, style }) =>
          periods.map(
            ({ from, latency }, at) =>
              latency && (
                <rect
                  key={`${from} ${figure}`}
                  class={style}
                  x={x(at + 0.15)}
                  width={x(0.7)}
                  y={y(latency[figure])}
                  height={share(latency[figure] / topMs)}
                />
              ),
          ),
        )}
        <Hovers periods={periods} />
      </Plot>
      <ul class="legend">
        {percentiles.map(({ figure, style, name }) => (
          <Key key={figure} is={style}>
            {name} <b>{overall ? duration(overall[figure]) : '–'}</b>
          </Key>
        ))}
      </ul>
    </figure>
  );
}

/** One band for each run of periods without data. */
function Gaps({ where }: { readonly where: readonly boolean[] }) {
  const starts = where.flatMap((isGap, at) => (isGap && !where[at - 1] ? [at] : []));
  return (
    <>
      {starts.map((start) => (
        <rect
          key={start}
          class="gap"
          x={share(start / where.length)}
          width={share((where.indexOf(false, start) - start) / where.length)}
          height="100%"
        />
      ))}
    </>
  );
}

/** Columns of the full height, so that a low bar is easy to point at. */
function Hovers({ periods }: { readonly periods: readonly Period[] }) {
  const { x } = scalesOf(periods, 1);
  return (
    <>
      {periods.map((period, at) => (
        <rect key={period.from} class="hover" x={x(at)} width={x(1)} height="100%">
          <title>{periodText(period)}</title>
        </rect>
      ))}
    </>
  );
}

function Figures({ periods }: { readonly periods: readonly Period[] }) {
  // The times in the rows render each second, so the table exists only while it is open.
  const [isOpen, setOpen] = useState(false);
  const column = (head: string, figure: Outcome | 'backlog'): Column<Period> => [
    head,
    ({ [figure]: value }) => (value === null ? <span class="soft">no data</span> : count(value)),
    'number',
  ];
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>Show the activity as a table</summary>
      {isOpen && (
        <Table
          caption="Calls and backlog in each period, newest first"
          columns={[
            ['From', ({ from }) => <At time={from} />],
            column('Succeeded', 'successes'),
            column('Throttled', 'throttles'),
            column('Failed', 'failures'),
            column('Backlog', 'backlog'),
            ...percentiles.map(
              ({ figure, name }): Column<Period> => [
                `Latency, ${name}`,
                ({ latency }) => (latency ? duration(latency[figure]) : '–'),
                'number wide',
              ],
            ),
          ]}
          items={[...periods].reverse()}
          keyOf={({ from }) => from}
          empty="No period."
        />
      )}
    </details>
  );
}
