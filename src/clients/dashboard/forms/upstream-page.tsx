/** The page of one API: its condition and problems, then its past, limits and accounts, or its settings. */

import type {
  ListRateLimitsData,
  RateLimit,
  RateWindow,
  Upstream as UpstreamData,
} from '../../library/generated/api-types.ts';
import { Activity } from '../activity.tsx';
import { count, duration } from '../format.ts';
import { Crumb } from '../markup.tsx';
import { Loaded } from '../notice.tsx';
import { Level, StoppedAccounts, type WindowGlance } from '../pages/glance.tsx';
import { PausedBy } from '../pages/limits.tsx';
import { Problems, useAllProblems } from '../pages/problems.tsx';
import { UpstreamControl } from '../pages/upstreams.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { StateOf } from '../state.tsx';
import { type Column, Table } from '../table.tsx';
import { Accounts } from './accounts.tsx';
import { pathOf, rateLimits, upstreams } from './definitions.ts';
import { UpstreamSettings } from './upstream.tsx';

const views = { activity: 'Activity', troubled: 'Accounts in trouble', edit: 'Settings' } as const;

/** The cards that tell the cause of a condition, where their kind is not its state. */
const kindsOfState: Readonly<Record<string, readonly string[]>> = {
  outage: ['cooling', 'cannot_connect'],
  waiting: ['no_token', 'unreadable_definition'],
  open: ['stopped', 'failing'],
};

export function Upstream({ name, view }: { readonly name: string; readonly view: keyof typeof views }) {
  const { data, error } = useAllProblems();
  const overview = error === undefined ? data : undefined;
  // The other views are where problems are cured.
  const problems = (view === 'activity' && overview?.problems.filter(({ upstream }) => upstream === name)) || [];
  const glance = overview?.upstreams.find(({ upstream }) => upstream === name);
  const isExplained = ({ state }: UpstreamData['condition']) =>
    problems.some(
      ({ kind, queue, limit }) => (queue ?? limit) === null && (kindsOfState[state] ?? [state]).includes(kind),
    ) ||
    (view === 'troubled' && state === 'open');
  return (
    <>
      <Crumb href={link('upstreams')}>APIs</Crumb>
      <Loaded from={usePolled<UpstreamData>(pathOf(upstreams, name))}>
        {(upstream) => (
          <>
            <div class="heading">
              <h1>
                {name} <span class="note">{upstream.base_url}</span>
              </h1>
              <div class="buttons">
                <a class="button" href={link('run', null, { upstream: name })}>
                  Run a table
                </a>
                <UpstreamControl upstream={upstream} />
              </div>
            </div>
            <div class="lead">
              <p>
                <StateOf state={upstream.condition} detail={isExplained(upstream.condition) ? 'brief' : 'full'} />
                {glance !== undefined && view !== 'troubled' && <StoppedAccounts {...glance} />}
                <PausedBy pause={upstream.pause} />
              </p>
            </div>
            <nav class="tabs" aria-label="Views of the API">
              {Object.entries(views).map(([each, title]) => (
                <a
                  key={each}
                  href={link('upstreams', name, each === 'activity' ? {} : { [each]: '' })}
                  aria-current={each === view ? 'page' : undefined}
                >
                  {title}
                </a>
              ))}
            </nav>
            <Problems problems={problems} upstreams={overview?.upstreams ?? []} />
            {view === 'activity' && <Activity upstream={name} />}
            {view === 'activity' && <Limits upstream={name} windows={overview?.windows ?? []} />}
            {view === 'edit' ? (
              <UpstreamSettings upstream={upstream} />
            ) : (
              <Accounts
                upstream={name}
                onlyTroubled={view === 'troubled'}
                explained={problems.map(({ partition_key }) => partition_key)}
              />
            )}
          </>
        )}
      </Loaded>
    </>
  );
}

/** @param windows the fullest limits of the service */
function Limits({ upstream, windows }: { readonly upstream: string; readonly windows: readonly WindowGlance[] }) {
  const windowOf = ({ name }: RateLimit) => windows.find(({ limit }) => limit === name);
  const columns: Column<RateLimit>[] = [
    ['Limit', ({ name }) => <a href={link('limits', name)}>{name}</a>],
    [
      'State',
      (limit) =>
        windowOf(limit) ? <StateOf state={windowOf(limit)!.condition} detail="brief" /> : <OwnState {...limit} />,
    ],
    ['Used', (limit) => (windowOf(limit) ? <Level {...windowOf(limit)!} /> : sizeOf(limit)), 'bar'],
  ];
  return (
    <section>
      <div class="heading">
        <h2>Rate limits</h2>
        <a class="button" href={link('new', 'limit', { upstream })}>
          New limit
        </a>
      </div>
      <Loaded from={usePolled<ListRateLimitsData>(rateLimits, { limit: 1000 })}>
        {({ items }) => (
          <Table
            caption="Rate limits"
            columns={columns}
            items={items.filter((limit) => limit.upstreams.includes(upstream))}
            keyOf={({ name }) => name}
            empty="No rate limit names this API."
          />
        )}
      </Loaded>
    </section>
  );
}

/** For a limit that is not among the fullest. */
function OwnState({ name, by_partition }: RateLimit) {
  const { data, error } = usePolled<RateWindow>(by_partition ? undefined : pathOf('/admin/rate-windows', name));
  if (by_partition) return <span class="soft">one for each account</span>;
  return data === undefined || error !== undefined ? null : <StateOf state={data.condition} detail="brief" />;
}

function sizeOf({ limit, per = 1, calendar, algorithm, burst }: RateLimit): string {
  if (limit === null) return 'no limit on starts';
  const rate = `${count(limit)} per ${calendar ?? duration(per * 1000)}`;
  return algorithm === 'token_bucket' && burst > 0 ? `${count(burst)} at once, then ${rate}` : `at most ${rate}`;
}
