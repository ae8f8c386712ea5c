/** Columns for the short lists of upstreams and rate limits in the overview's data. */
import type { Overview } from '../../library/generated/api-types.ts';
import { counted, duration, shortCount } from '../format.ts';
import { link } from '../route.ts';
import { type Detail, State, StateOf } from '../state.tsx';
import type { Column } from '../table.tsx';

export type UpstreamGlance = Overview['upstreams'][number];
export type WindowGlance = Overview['windows'][number];

export function upstreamColumns(detail: Detail): Column<UpstreamGlance>[] {
  return [
    ['API', ({ upstream }) => <a href={link('upstreams', upstream)}>{upstream}</a>],
    [
      'State',
      (glance) => (
        <>
          <StateOf state={glance.condition} detail={detail} />
          <StoppedAccounts {...glance} />
        </>
      ),
      detail === 'brief' ? '' : 'sentence',
    ],
    ['Waiting', (glance) => <Waiting {...glance} />, 'number'],
    ['Running', ({ running_jobs }) => shortCount(running_jobs), 'number wide'],
  ];
}

export function StoppedAccounts({ upstream, stopped_accounts: stopped }: UpstreamGlance) {
  if (!(stopped > 0)) return null;
  return (
    <a class="under" href={link('upstreams', upstream, { troubled: '' })}>
      <State is="stopped" word={`${counted(stopped, 'account')} stopped`} />
    </a>
  );
}

export function Waiting({ upstream, waiting_jobs: jobs }: UpstreamGlance) {
  return jobs === 0 ? <>0</> : <a href={link('jobs', null, { upstream, state: 'ready' })}>{shortCount(jobs)}</a>;
}

export function windowColumns(detail: Detail): Column<WindowGlance>[] {
  return [
    ['Limit', ({ limit }) => <a href={link('limits', limit)}>{limit}</a>],
    ['State', ({ condition }) => <StateOf state={condition} detail={detail} />, detail === 'brief' ? '' : 'sentence'],
    ['Used', (window) => <Level {...window} />, 'bar'],
  ];
}

export function Level({ capacity, refill, remaining, per, windows }: WindowGlance) {
  if (capacity === null || remaining === null) return <>no limit on starts</>;
  const ofBucket = refill == null ? '' : `at once, then ${shortCount(refill)} `;
  return (
    <>
      {shortCount(capacity - remaining)} of {shortCount(capacity)}{' '}
      <span class="note">{`${ofBucket}per ${duration(per * 1000)}`}</span>
      <progress value={capacity - remaining} max={Math.max(1, capacity)} aria-label="Used" />
      {windows > 1 && <span class="under">fullest of {shortCount(windows)} accounts</span>}
    </>
  );
}
