/**
 * `sluice run` works in two ways. It submits its rows to a running service. Or, with an option such as
 * `--to 'POST https://api.example.com/customers'`, it starts Sluice in its own process ("local"), and makes the calls
 * itself. A `Target` hides this difference: it describes the requests, forecasts their time, and opens a client.
 */

import { loadClientConfig } from '../../../../config.ts';
import { systemClock } from '../../../../system/clock.ts';
import type { ProgressView } from '../../../commands/progress-view.ts';
import { openClient, UsageError } from '../../../commands/run-client-command.ts';
import { invalidItems } from '../../../in-process/items.ts';
import { forecastLocal } from '../../../in-process/plan/forecast.ts';
import { planLocal } from '../../../in-process/plan/plan.ts';
import { openLocal, readLocal } from '../../../in-process/service/open-local.ts';
import type { Local } from '../../../in-process/service/start-local.ts';
import { type LineDefaults, SluiceClient, SluiceConnectionError } from '../../../library/index.ts';
import { usualPatienceMs } from '../../../library/patience.ts';
import type { Calls } from '../../calls/calls.ts';
import type { RepeatSettings } from '../../calls/row-ids.ts';
import { hasPlaceholder } from '../../calls/template.ts';
import { type Forecast, forecastOf } from '../../submission/dry-run.ts';
import { isLocal, type RunOptions } from './options.ts';
import { parseTo } from './parse-to.ts';

export interface Target {
  /** The origin, or the name of the upstream. Empty: the items name their upstreams. */
  readonly scope: string;
  readonly upstream: string | undefined;
  readonly method: LineDefaults['method'];
  readonly path: string | undefined;
  /** The headers that are stored with each item. */
  readonly itemHeaders: readonly string[];
  /** The headers that the engine adds, with their secrets masked. */
  readonly maskedHeaders: readonly string[];
  /** false: the rows are known not to travel together in bulk calls. */
  readonly mayPack: boolean;
  /** undefined: a service has it. */
  readonly definition?: RepeatSettings;
  /** Warnings about the options. They do not stop the run, even with `--strict`. */
  readonly warnings: readonly string[];
  /**
   * Estimates the time and the rejections, and sends and stores nothing. A local forecast counts the quota that earlier
   * runs have used only if `look` was called before.
   */
  forecast(calls: Calls, defaults: LineDefaults, signal: AbortSignal): Promise<Forecast>;
  connect(view: ProgressView, signal: AbortSignal): Promise<Connection>;
  /** Connects only to read, and does not wait. undefined: there is no data yet. Throws a UsageError if the data cannot be read. */
  look(view: ProgressView, signal: AbortSignal): Promise<Connection | undefined>;
}

export interface Connection {
  readonly client: SluiceClient;
  /** undefined: a service makes the calls. */
  readonly local?: Local;
}

/** How long to wait at the default address. A user who names no address may have forgotten `--to`. */
const defaultAddressMs = 30_000;
/** A service that has accepted the connection and is silent for so long counts as there. */
const silenceMs = 5_000;
const probeEveryMs = 250;

/** Starts nothing. Throws a UsageError. */
export function targetOf(options: RunOptions): Target {
  return isLocal(options) ? localTarget(options) : serviceTarget(options);
}

function localTarget(options: RunOptions): Target {
  const { header = [], keepGoing } = options;
  const to = options.to === undefined ? undefined : parseTo(options.to);
  for (const name of ['method', 'path'] as const) {
    if (to?.[name] && options[name]) throw new UsageError(`--to has a ${name} already, so leave out --${name}`);
  }
  const headers = header.filter((each) => !hasPlaceholder(each)).map(nameAndValue);
  const method = to?.method ?? options.method;
  const plan = planLocal({ ...options, method, origin: to?.origin, path: to?.path, headers });
  let used: Local['windows'] = [];
  return {
    scope: plan.origin,
    upstream: plan.upstream,
    method,
    path: plan.path ?? options.path,
    itemHeaders: header.filter((each) => hasPlaceholder(each)),
    maskedHeaders: Object.entries(plan.maskedHeaders).map(([name, value]) => `${name}: ${value}`),
    definition: plan.definition,
    mayPack: plan.definition.packs !== undefined,
    warnings: plan.warnings,
    async forecast(calls, defaults) {
      const forecast = await forecastLocal(plan, calls, defaults, used);
      // A local run invents the names of its limits, so name the option that the user typed instead.
      const rate = forecast.limitedBy?.startsWith(plan.upstream) && plan.rateLimits.get(forecast.limitedBy);
      if (rate && rate.limit === null) return { ...forecast, limitedBy: `--concurrency ${plan.concurrency}` };
      return rate ? { ...forecast, limitedBy: `--rate ${rate.limit}/${rate.per === 1 ? '' : rate.per}s` } : forecast;
    },
    async connect(view, signal) {
      const local = await openLocal(plan, { keepGoing, say: view.say }, signal);
      return { client: local.client, local };
    },
    async look(view, signal) {
      const local = await readLocal(plan, view.say, signal);
      if (local === undefined) return undefined;
      used = local.windows;
      return { client: local.client, local };
    },
  };
}

function nameAndValue(header: string): [string, string] {
  const colon = header.indexOf(':');
  if (colon < 1) throw new UsageError("--header needs a name, a colon and a value, like 'Accept: application/json'");
  return [header.slice(0, colon).trim(), header.slice(colon + 1).trim()];
}

function serviceTarget({ url, tenant, upstream, method, path, header = [] }: RunOptions): Target {
  // A large installation has several separate services ("cells") behind one proxy, which routes by this header.
  const route = upstream === undefined ? {} : { 'sluice-upstream': encodeURIComponent(upstream) };
  const client = openClient({ url, tenant }, (address, init) =>
    fetch(address, { ...init, headers: { ...route, ...init?.headers } as RequestInit['headers'] & object }),
  );
  const { baseUrl } = client;
  return {
    scope: upstream ?? '',
    upstream,
    method,
    path,
    itemHeaders: header,
    maskedHeaders: [],
    mayPack: true,
    warnings: [],
    forecast: async (calls, defaults, signal) =>
      forecastOf(calls, client, defaults, await invalidItems(calls, defaults), signal),
    async connect(view, signal) {
      await waitForService(baseUrl, (url ?? loadClientConfig().url) !== undefined, view, signal);
      return { client };
    },
    async look(_view, signal) {
      await new SluiceClient({ baseUrl, attempts: 1 }).send('GET', '/livez', { signal }).catch((cause: unknown) => {
        throw cause instanceof SluiceConnectionError
          ? new UsageError(`no service answers at ${baseUrl}`, { cause })
          : cause;
      });
      return { client };
    },
  };
}

/** Any response shows that a service is there. Throws a SluiceConnectionError. */
async function waitForService(
  baseUrl: string,
  isGiven: boolean,
  view: ProgressView,
  signal: AbortSignal,
): Promise<void> {
  const probe = new SluiceClient({ baseUrl, attempts: 1 });
  const untilMs = systemClock.monotonicMs() + (isGiven ? usualPatienceMs : defaultAddressMs);
  for (let isFirst = true; ; isFirst = false) {
    const answered = new AbortController();
    const silence = new AbortController();
    void systemClock.sleep(silenceMs, answered.signal).then(() => silence.abort());
    try {
      await probe.send('GET', '/livez', { signal: AbortSignal.any([signal, silence.signal]) });
      return;
    } catch (error) {
      signal.throwIfAborted();
      // The service has responded with an error, or is slow. Either way it exists, and later requests wait for it.
      if (!(error instanceof SluiceConnectionError)) return;
      if (isFirst) {
        view.say(`No service answers at ${baseUrl}; waiting for up to ${isGiven ? '5 minutes' : '30 seconds'}.`);
        view.say('Start one with "sluice serve", or give its address with --url.');
        view.say("To run without a service, add --to 'POST https://api.example.com/path'.");
      }
      if (systemClock.monotonicMs() > untilMs) throw error;
    } finally {
      answered.abort();
    }
    await systemClock.sleep(probeEveryMs, signal);
  }
}
