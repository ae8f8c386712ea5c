/** All APIs, the troubled ones first: the state of each, its work, and the control that pauses or resumes it. */
import type { Overview, Upstream } from '../../library/generated/api-types.ts';
import { count, counted, duration, shortCount } from '../format.ts';
import { List } from '../list.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { StateOf } from '../state.tsx';
import type { Column } from '../table.tsx';
import { StoppedAccounts, type UpstreamGlance, Waiting } from './glance.tsx';
import { PauseButton, PausedBy } from './limits.tsx';

/** The most that one response has. Only a page can be sorted. */
const pageSize = 1_000;

export function Upstreams() {
  const { data, error } = usePolled<Overview>('/admin/overview');
  const glances = new Map(error ? [] : data?.upstreams.map((glance) => [glance.upstream, glance]));
  const rank = ({ name, condition: { state } }: Upstream) => {
    if (state === 'stopped' || glances.get(name)?.stopped_accounts) return 0;
    if (state !== 'open') return 1;
    return glances.get(name)?.failed_jobs ? 2 : 3;
  };
  return (
    <>
      <div class="heading">
        <h1>APIs</h1>
        <div class="buttons">
          <a class="button" href={link('new', 'upstream')}>
            Define one by hand
          </a>
          <a class="button main" href={link('start')}>
            Connect an API
          </a>
        </div>
      </div>
      <section>
        <List<Upstream>
          path="/admin/upstreams"
          pageSize={pageSize}
          rank={rank}
          caption="APIs, the troubled ones first"
          columns={columnsWith(glances)}
          keyOf={(upstream) => upstream.name}
          empty="No API is set up yet."
        />
      </section>
    </>
  );
}

/** @param glances the figures of the APIs that have work or a problem */
function columnsWith(glances: ReadonlyMap<string, UpstreamGlance>): Column<Upstream>[] {
  const figure =
    (cell: Column<UpstreamGlance>[1]) =>
    ({ name }: Upstream) =>
      glances.has(name) ? cell(glances.get(name)!) : '–';
  return [
    [
      'API',
      ({ name, base_url }) => (
        <>
          <a href={link('upstreams', name)}>{name}</a>
          <span class="under">{base_url}</span>
        </>
      ),
    ],
    [
      'State',
      ({ name, condition, pause, paces }) => (
        <>
          <StateOf state={condition} />
          {glances.has(name) && <StoppedAccounts {...glances.get(name)!} />}
          <PausedBy pause={pause} />
          {condition.state === 'open' && <Paces paces={paces} />}
        </>
      ),
      'sentence',
    ],
    ['Waiting', figure((glance) => <Waiting {...glance} />), 'number wide'],
    ['Running', figure(({ running_jobs }) => shortCount(running_jobs)), 'number wide'],
    [
      'Failed, 1 h',
      figure((each) => `${shortCount(each.failed_jobs)}${each.has_more_failed ? '+' : ''}`),
      'number wide',
    ],
    ['Control', (upstream) => <UpstreamControl upstream={upstream} />, 'control'],
  ];
}

export function UpstreamControl({ upstream: { name, paused, condition } }: { readonly upstream: Upstream }) {
  const canResume = paused || ['stopped', 'outage', 'cooling', 'probing'].includes(condition.state);
  return (
    <>
      <PauseButton kind="upstreams" name={name} closed={canResume} condition={condition} />
      {canResume && !paused && <PauseButton kind="upstreams" name={name} closed={false} />}
    </>
  );
}

/** The pace of the whole upstream, or else the slowest one. */
function Paces({ paces }: Pick<Upstream, 'paces'>) {
  if (paces.length === 0) return null;
  const pace =
    paces.find(({ partition_key }) => partition_key === null) ??
    paces.reduce((a, b) => (b.per_second < a.per_second ? b : a));
  return (
    <span class="under">
      {pace.partition_key !== null && `${pace.partition_key}: `}
      {describeRate(pace)}
      {paces.length > 1 && ` (and ${counted(paces.length - 1, 'other account')})`}
    </span>
  );
}

function describeRate({ per_second, max_in_flight }: Upstream['paces'][number]): string {
  if (max_in_flight !== null) return `${counted(max_in_flight, 'call')} at a time`;
  return per_second >= 10
    ? `${count(Math.round(per_second))} calls per second`
    : `one call every ${duration(1000 / per_second)}`;
}
