/** Methods for operators: definitions, accounts, rate windows, dead letters, workers, keys. */
import { type Accounts, type AdminAccountListOptions, accounts } from './accounts.ts';
import type {
  ApiKey,
  ApiKeyRequestInput,
  CoolDownRateWindowPayload,
  CreateResumePayload,
  DismissDeadLettersInput,
  Dismissed,
  FailureGroup,
  FailureGroups,
  GetHistoryParams,
  GetOverviewParams,
  History,
  JobSummary,
  ListApiKeysParams,
  ListDeadLettersParams,
  NewApiKey,
  Overview,
  Preset,
  Queue,
  QueueDefinitionInput,
  QueuePatchInput,
  RateLimit,
  RateLimitDefinitionInput,
  RateLimitPatchInput,
  RateWindow,
  RateWindowAudit,
  RateWindowPeriods,
  RedriveInput,
  Redriven,
  Stats,
  Tenant,
  Upstream,
  UpstreamDefinitionInput,
  UpstreamPatchInput,
  Worker,
} from './generated/api-types.ts';
import { itemsOf } from './pages.ts';
import type { ApiRequest, CallOptions, Transport } from './transport.ts';

/** Selects one partition. Without it, the call applies to the limit's own window, or to the whole upstream. */
export interface WindowOptions extends CallOptions {
  readonly partitionKey?: string | undefined;
}

/** `reason` is shown to other operators. */
export interface PauseOptions extends WindowOptions {
  readonly reason?: string | undefined;
}

export class AdminClient {
  readonly upstreams: Definitions<Upstream, UpstreamDefinitionInput> &
    Pausable<Upstream, WindowOptions> &
    Patchable<Upstream, UpstreamPatchInput>;
  readonly rateLimits: Definitions<RateLimit, RateLimitDefinitionInput> & Patchable<RateLimit, RateLimitPatchInput>;
  readonly queues: Definitions<Queue, QueueDefinitionInput> & Pausable<Queue> & Patchable<Queue, QueuePatchInput>;
  readonly accounts: Accounts<AdminAccountListOptions>;
  readonly apiKeys: ApiKeys;
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
    this.upstreams = pausable<Upstream, UpstreamDefinitionInput, UpstreamPatchInput>(transport, '/admin/upstreams');
    this.rateLimits = definitions<RateLimit, RateLimitDefinitionInput, RateLimitPatchInput>(
      transport,
      '/admin/rate-limits',
    );
    this.queues = pausable<Queue, QueueDefinitionInput, QueuePatchInput>(transport, '/admin/queues');
    this.accounts = accounts(transport, '/admin');
    this.apiKeys = apiKeys(transport);
  }

  /** The state of every rate window. */
  rateWindows(options: CallOptions = {}): AsyncGenerator<RateWindow> {
    return itemsOf(this.#transport, '/admin/rate-windows', {}, options);
  }

  /** The state of one window. A limit by partition needs `partitionKey`. */
  rateWindow(limit: string, { partitionKey, signal }: WindowOptions = {}): Promise<RateWindow> {
    return this.#call('GET', windowPath(limit), { query: { partition_key: partitionKey }, signal });
  }

  /** The largest number of starts in any period, from the stored send times. `since`: RFC 3339, by default one hour ago. */
  auditRateWindow(
    limit: string,
    { since, partitionKey, signal }: WindowOptions & { readonly since?: string } = {},
  ): Promise<RateWindowAudit> {
    return this.#call('GET', `${windowPath(limit)}/audit`, { query: { since, partition_key: partitionKey }, signal });
  }

  /** The starts in each of the last periods, from the stored send times. */
  getRateWindowPeriods(
    limit: string,
    { periods, partitionKey, signal }: WindowOptions & { readonly periods?: number } = {},
  ): Promise<RateWindowPeriods> {
    return this.#call('GET', `${windowPath(limit)}/periods`, {
      query: { periods, partition_key: partitionKey },
      signal,
    });
  }

  pauseRateWindow(limit: string, options: PauseOptions = {}): Promise<RateWindow> {
    return this.#steer(limit, 'pause', options);
  }

  resumeRateWindow(limit: string, options: WindowOptions = {}): Promise<RateWindow> {
    return this.#steer(limit, 'resume', options);
  }

  /** Sets the count of the window to zero. */
  resetRateWindow(limit: string, options: WindowOptions = {}): Promise<RateWindow> {
    return this.#steer(limit, 'reset', options);
  }

  coolDownRateWindow(limit: string, body: CoolDownRateWindowPayload, options: CallOptions = {}): Promise<RateWindow> {
    return this.#call('POST', `${windowPath(limit)}/cooldown`, { ...options, body });
  }

  /** Failed and held jobs, newest first. */
  deadLetters(
    filter: Omit<ListDeadLettersParams, 'cursor' | 'limit'> = {},
    options: CallOptions = {},
  ): AsyncGenerator<JobSummary> {
    return itemsOf(this.#transport, '/admin/dead-letter', filter, options);
  }

  redriveDeadLetters(what: RedriveInput, options: CallOptions = {}): Promise<Redriven> {
    return this.#call('POST', '/admin/dead-letter/redrive', { ...options, body: what });
  }

  /** Failed and held jobs by cause, most frequent first. */
  async deadLetterGroups(options: CallOptions = {}): Promise<FailureGroup[]> {
    return (await this.#call<FailureGroups>('GET', '/admin/dead-letter/groups', options)).items;
  }

  /** Dismisses dead letters that you no longer need. */
  dismissDeadLetters(what: DismissDeadLettersInput, options: CallOptions = {}): Promise<Dismissed> {
    return this.#call('POST', '/admin/dead-letter/dismiss', { ...options, body: what });
  }

  tenants(options: CallOptions = {}): AsyncGenerator<Tenant> {
    return itemsOf(this.#transport, '/admin/tenants', {}, options);
  }

  workers(options: CallOptions = {}): AsyncGenerator<Worker> {
    return itemsOf(this.#transport, '/admin/workers', {}, options);
  }

  /** The state of the service in one sentence, and its 5 most urgent problems. `problems` and `skip` ask for others. */
  overview({ problems, skip, ...options }: CallOptions & GetOverviewParams = {}): Promise<Overview> {
    return this.#call('GET', '/admin/overview', { ...options, query: { problems, skip } });
  }

  /** The definitions for well-known APIs that the service's package contains. */
  async presets({ packs, ...options }: CallOptions & { readonly packs?: boolean } = {}): Promise<Preset[]> {
    return (await this.#call<{ items: Preset[] }>('GET', '/admin/presets', { ...options, query: { packs } })).items;
  }

  /** Allows calls again after the database was restored from a backup. `unfinished` says what a job may have done since. */
  async resume({ unfinished, signal }: CallOptions & NonNullable<CreateResumePayload> = {}): Promise<void> {
    await this.#call('POST', '/admin/resume', { body: { unfinished }, signal });
  }

  stats(options: CallOptions = {}): Promise<Stats> {
    return this.#call('GET', '/admin/stats', options);
  }

  /** Calls and the backlog of the last hour or day. */
  history({ range, upstream, signal }: GetHistoryParams & CallOptions = {}): Promise<History> {
    return this.#call('GET', '/admin/history', { query: { range, upstream }, signal });
  }

  #steer(limit: string, lever: string, { partitionKey, reason, signal }: PauseOptions): Promise<RateWindow> {
    const body = { partition_key: partitionKey, reason };
    return this.#call('POST', `${windowPath(limit)}/${lever}`, { body, signal });
  }

  #call<T>(method: string, path: string, request: ApiRequest): Promise<T> {
    return this.#transport.call<T>(method, path, request);
  }
}

/** The definitions of one kind, by name. */
export interface Definitions<Stored, Definition> {
  list(options?: CallOptions): AsyncGenerator<Stored>;
  get(name: string, options?: CallOptions): Promise<Stored>;
  /** Creates or replaces a definition. Once this resolves, it is in force in every replica. */
  put(name: string, definition: Definition, options?: CallOptions): Promise<Stored>;
  delete(name: string, options?: CallOptions): Promise<void>;
}

export interface Pausable<Stored, Resume = CallOptions> {
  pause(name: string, options?: CallOptions & { readonly reason?: string | undefined }): Promise<Stored>;
  resume(name: string, options?: Resume): Promise<Stored>;
}

export interface Patchable<Stored, Patch> {
  /** Changes only the members that `patch` names. Unlike `put`, it keeps a pause. */
  patch(name: string, patch: Patch, options?: CallOptions): Promise<Stored>;
}

/** API keys, by id. The text of a key is returned only once, when it is created. */
export interface ApiKeys {
  /** Without `tenant`, the keys of all tenants. */
  list(options?: CallOptions & Pick<ListApiKeysParams, 'tenant'>): AsyncGenerator<ApiKey>;
  get(id: string, options?: CallOptions): Promise<ApiKey>;
  create(key: ApiKeyRequestInput, options?: CallOptions): Promise<NewApiKey>;
  /** Deletes the key. No replica accepts it any more. */
  delete(id: string, options?: CallOptions): Promise<void>;
}

function apiKeys(transport: Transport): ApiKeys {
  const path = '/admin/api-keys';
  const at = (id: string) => `${path}/${encodeURIComponent(id)}`;
  return {
    list: ({ tenant, ...options } = {}) => itemsOf<ApiKey>(transport, path, { tenant }, options),
    get: (id, options = {}) => transport.call<ApiKey>('GET', at(id), options),
    create: (key, options = {}) => transport.call<NewApiKey>('POST', path, { ...options, body: key }),
    delete: async (id, options = {}) => {
      await transport.call('DELETE', at(id), options);
    },
  };
}

function definitions<Stored, Definition, Patch>(
  transport: Transport,
  path: string,
): Definitions<Stored, Definition> & Patchable<Stored, Patch> {
  const at = (name: string) => `${path}/${encodeURIComponent(name)}`;
  return {
    list: (options = {}) => itemsOf<Stored>(transport, path, {}, options),
    get: (name, options = {}) => transport.call<Stored>('GET', at(name), options),
    put: (name, definition, options = {}) => transport.call<Stored>('PUT', at(name), { ...options, body: definition }),
    patch: (name, body, options = {}) => transport.call<Stored>('PATCH', at(name), { ...options, body }),
    delete: async (name, options = {}) => {
      await transport.call('DELETE', at(name), options);
    },
  };
}

function pausable<Stored, Definition, Patch>(
  transport: Transport,
  path: string,
): Definitions<Stored, Definition> & Pausable<Stored, WindowOptions> & Patchable<Stored, Patch> {
  const lever = (name: string, action: string, { partitionKey, reason, ...options }: PauseOptions) => {
    const given = { partition_key: partitionKey, reason };
    const body = Object.values(given).every((value) => value === undefined) ? {} : { body: given };
    const request = { ...options, ...body, repeatable: true };
    return transport.call<Stored>('POST', `${path}/${encodeURIComponent(name)}/${action}`, request);
  };
  return {
    ...definitions<Stored, Definition, Patch>(transport, path),
    pause: (name, options = {}) => lever(name, 'pause', options),
    resume: (name, options = {}) => lever(name, 'resume', options),
  };
}

function windowPath(limit: string): string {
  return `/admin/rate-windows/${encodeURIComponent(limit)}`;
}
