/**
 * The parts of every chart over time: axes, marks and the keys of the legend. It is SVG without a viewBox: positions are
 * percentages, so the text keeps its size at every width. Every mark has a shape or a pattern of its own.
 */
import type { ComponentChildren } from 'preact';
import { ticksOf, timeLabel } from './chart-text.ts';

type Periods = ReadonlyArray<{ readonly from: string }>;

export const share = (part: number) => `${(100 * part).toFixed(4)}%`;

/** The positions of a period's index and of a value. */
export function scalesOf(periods: Periods, top: number) {
  return { x: (index: number) => share(index / periods.length), y: (value: number) => share(1 - value / top) };
}

interface PlotProps {
  /** What the chart shows, for screen readers. */
  readonly label: string;
  readonly periods: Periods;
  /** The length of a period in seconds. */
  readonly per: number;
  /** The value at the upper edge. */
  readonly top: number;
  readonly children: ComponentChildren;
}

export function Plot({ label, periods, per, top, children }: PlotProps) {
  const { x, y } = scalesOf(periods, top);
  const last = periods.length - 1;
  return (
    <svg class="plot" role="img" aria-label={label}>
      {ticksOf(top).map(([value, text]) => (
        <g key={value}>
          <line class={value === 0 ? 'axis' : 'grid'} x2="100%" y1={y(value)} y2={y(value)} />
          <text x={-6} y={y(value)} dy="0.35em" text-anchor="end">
            {text}
          </text>
        </g>
      ))}
      {children}
      {[...new Set([0, Math.round(last / 2), last])].map((at) => (
        <g key={at}>
          <title>{periods[at]!.from}</title>
          <line class="axis tick" x1={x(at)} x2={x(at)} y1="100%" y2="103%" />
          <text
            x={at === last && at > 0 ? '100%' : x(at)}
            y="100%"
            dy={20}
            text-anchor={at === 0 ? 'start' : at === last ? 'end' : 'middle'}
          >
            {timeLabel(per, periods[at]!.from)}
          </text>
        </g>
      ))}
    </svg>
  );
}

/** Each has its own row above the plot. */
const marks = {
  throttle: { path: 'M-4 -4h8l-4 8z', y: -6 },
  failure: { path: 'M-3 -3l6 6m0 -6l-6 6', y: -17 },
} as const;

type Mark = keyof typeof marks;

/** @param where for each period, whether it has the mark */
export function Marks({ is, where }: { readonly is: Mark; readonly where: readonly boolean[] }) {
  return (
    <>
      {where.map(
        (isMarked, at) =>
          isMarked && (
            // biome-ignore lint/a11y/noSvgWithoutTitle: a part of the picture, which has a label
            <svg key={at} x={share((at + 0.5) / where.length)} y={marks[is].y}>
              <path class={`mark ${is}`} d={marks[is].path} />
            </svg>
          ),
      )}
    </>
  );
}

/** An entry of a legend. @param is the class of what it explains */
export function Key({ is, children }: { readonly is: string; readonly children: ComponentChildren }) {
  return (
    <li>
      <Sample is={is} />
      {children}
    </li>
  );
}

export function Sample({ is }: { readonly is: string }) {
  return (
    <svg aria-hidden="true">
      {is in marks ? (
        <path class={is} d={marks[is as Mark].path} transform="translate(10 6)" />
      ) : ['limit', 'refill', 'pace'].includes(is) ? (
        <line class={is} x2="100%" y1={6} y2={6} />
      ) : (
        <rect class={is} x={3} width={14} height={12} />
      )}
    </svg>
  );
}
