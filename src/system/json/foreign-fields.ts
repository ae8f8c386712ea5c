/** The fields that people bring from other queues, limiters and HTTP clients, and what Sluice has in their place. */

/** A field of Sluice, and its names elsewhere. */
export const otherWords: Readonly<Record<string, readonly string[]>> = {
  algorithm: ['type', 'strategy'],
  base_url: ['url', 'uri', 'host', 'address', 'endpoint', 'target'],
  body: ['payload', 'data', 'json', 'args', 'input', 'content'],
  // Not `id`: with a record's id as the key, its next update would be a duplicate or a conflict.
  idempotency_key: ['key', 'dedupe_key', 'deduplication_id', 'unique_key'],
  items: ['jobs', 'calls', 'requests', 'events', 'tasks', 'messages', 'records'],
  limit: ['max', 'rate', 'requests', 'max_requests', 'points', 'count', 'quota', 'capacity', 'rate_limit', 'reservoir'],
  max_attempts: ['attempts', 'tries', 'retries', 'max_retries', 'retry_limit'],
  max_in_flight: ['concurrency', 'max_concurrent', 'max_concurrency'],
  method: ['verb', 'http_method'],
  partition_key: ['account'],
  path: ['url', 'uri', 'endpoint'],
  per: ['period', 'interval', 'window', 'duration', 'seconds', 'window_ms', 'window_s', 'time_window', 'per_seconds'],
  run_at: ['delay', 'delay_ms', 'start_after', 'scheduled_at', 'not_before', 'eta'],
  state: ['status'],
  status: ['state'],
  upstream: ['api', 'service', 'target'],
};

/** Other products take another kind of value here, such as milliseconds. */
export const valueNotes: Readonly<Record<string, string>> = {
  max_attempts: 'which also counts the first call',
  path: `which follows the upstream's "base_url"`,
  per: 'in seconds',
  run_at: 'a time such as 2026-12-01T00:00:00Z',
};

/** The fields that only this kind of object has together. `item` also fits the `defaults` of a batch. */
const kinds = {
  upstream: ['base_url', 'retry'],
  limit: ['limit', 'per'],
  batch: ['items', 'defaults'],
  item: ['upstream', 'body'],
} as const;

const quota =
  /^((rate_?)?limit(s|er)?|rate|quota|throttle|r[pq][sm]|qps|(requests_)?per(_\w+)?|burst|concurrency|max_in_flight)$/;
const limitCure = 'a rate limit is a separate definition, which names its "upstreams": PUT /admin/rate-limits/{name}';
const login = /^(auth|authorization|authentication|token|bearer|api_key|secret|username|password)$/;

/** For names that no single field of the same object replaces. */
const cures: Readonly<Record<keyof typeof kinds, ReadonlyArray<readonly [name: RegExp, cure: string]>>> = {
  upstream: [
    [quota, limitCure],
    [/^((max_)?retries|attempts|retry_limit)$/, 'Sluice retries for a day, unless "retry" has "max_attempts"'],
    [/^(backoff|retry_delay)(_ms)?$/, 'write "retry": {"base_ms": 1000}'],
    [login, 'use "credentials", such as {"type": "bearer", "token": "…"}'],
    [
      /^(idempotent|idempotency(_keys?)?)$/,
      'set "idempotency_header" to the name of the header, or to null if the API has none',
    ],
  ],
  limit: [
    [
      /^(rp[smh]|qps|(requests_|max_)?per_(second|minute|hour|day)|unit|min_time)$/,
      'for 100 calls a minute, write "limit": 100, "per": 60',
    ],
  ],
  batch: [
    [quota, limitCure],
    [/^(callback_url|webhook(_url)?)$/, 'write "callback": {"upstream": "…", "path": "/…"}'],
    [
      /^(idempotency_key|key)$/,
      'each item has its "idempotency_key"; the key of the whole request is the header Idempotency-Key',
    ],
  ],
  item: [
    [quota, limitCure],
    [
      /^(params|parameters|query|query_params|qs|search_params)$/,
      'put a query into "path", as in "/search?q=a", and JSON into "body"',
    ],
    [/^(host|base_url)$/, 'the address belongs to the upstream: PUT /admin/upstreams/{name}'],
    [login, 'the upstream has the "credentials": PUT /admin/upstreams/{name}'],
    [/^(retry|backoff)$/, 'an item has "max_attempts", and its upstream has "retry"'],
    [/^(id|custom_id|job_id|name)$/, 'an item has "idempotency_key" to name one call, and "metadata" for your own ids'],
    [/^(cron|repeat|schedule)$/, 'Sluice has no recurring jobs; submit an item with "run_at" for each time'],
    [/^(items|defaults)$/, 'a batch has it; send a batch as application/json'],
  ],
};

/** Names the rules that stand for the `fuse` of an upstream, as drizzle/0092_definitions_of_1x.sql writes them. */
function cureForFuse({ fuse, success_statuses: successes, retry_statuses: retried }: Record<string, unknown>): string {
  const given = (fuse as { statuses?: unknown } | null)?.statuses;
  const statuses: number[] = Array.isArray(given) ? given.filter(Number.isInteger) : [401];
  const isSuccess = (status: number) =>
    Array.isArray(successes) ? successes.includes(status) : status >= 200 && status < 300;
  const stopping = statuses.filter((status) => status !== 401 && status !== 429 && !isSuccess(status));
  const rules = stopping.length > 0 ? [`{"status": [${stopping.join(', ')}], "then": "stop"}`] : [];
  if (![statuses, successes, retried].flat().includes(401)) rules.push('{"status": 401, "then": "fail"}');
  return `delete it${rules.length > 0 ? `, and add ${rules.join(', ')} at the end of "rules"` : '; it needs no rule in its place'}`;
}

/** @param fields the fields that `given`, the object with the unknown name, may have */
export function cureFor(name: string, fields: readonly string[], given: object): string | undefined {
  const kind = kindOf(fields);
  if (kind === 'upstream' && name === 'fuse') return cureForFuse({ ...given });
  return kind && cures[kind].find(([pattern]) => pattern.test(name))?.[1];
}

export function kindOf(fields: readonly string[]): keyof typeof kinds | undefined {
  const names = Object.keys(kinds) as Array<keyof typeof kinds>;
  return names.find((kind) => kinds[kind].every((field) => fields.includes(field)));
}
