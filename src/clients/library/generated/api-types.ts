/**
 * Types of the API, generated from openapi/openapi.json. Do not edit them: change the schemas of the routes, then run
 * `npm run openapi`.
 */
/** A stored account, without the values of its credentials */
export interface Account {
  /** Name of its upstream */
  upstream: string;
  /** The partition key of its items */
  partition_key: string;
  /**
   * The only tenant whose items may name the account. Default: `default`, or the tenant of an application's key
   * @default "default"
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  tenant: string;
  /**
   * Replaces the upstream's; null: that of the upstream
   * @format uri
   * @default null
   */
  base_url: string | null;
  /**
   * Sent with every call, and replace the upstream's headers of the same names. Stored and shown as written
   * @default {}
   */
  headers: Partial<Record<string, string>>;
  /**
   * The sizes that rate limits with `by_partition` have for this account, by their names
   * @default {}
   */
  limits: Partial<
    Record<
      string,
      {
        /**
         * Starts per period; 0 pauses the account. Default: that of the rate limit
         * @min 0
         * @max 2147483647
         */
        limit?: number;
        /**
         * For `token_bucket`: the size of the bucket. Default: that of the rate limit
         * @min 0
         * @max 2147483647
         */
        burst?: number;
      }
    >
  >;
  /** null: there are none */
  credentials: CredentialsState | null;
  /** `application`: a key with the scope `accounts`. `both`: an operator has changed its values since. In both cases, `${…}` is plain text, and calls get none of the upstream's headers, credentials or client certificate. Absent: an operator */
  written_by?: "application" | "both";
  /** A config file that has a `revision` overwrites it only with a higher one */
  revision: number;
  /**
   * When it was last changed
   * @format date-time
   */
  updated_at: string;
  /** For people: how this change can do harm, and the cure. Only in the response to a PUT, PATCH, pause or resume */
  warnings?: string[];
}

/** What differs for the jobs with one partition key at an upstream */
export interface AccountDefinitionInput {
  /**
   * The only tenant whose items may name the account. Default: `default`, or the tenant of an application's key
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  tenant?: string;
  /**
   * Replaces the upstream's; null: that of the upstream
   * @format uri
   * @default null
   */
  base_url?: string | null;
  /**
   * Sent with every call, and replace the upstream's headers of the same names. Stored and shown as written
   * @default {}
   */
  headers?: Partial<Record<string, string>>;
  /**
   * The sizes that rate limits with `by_partition` have for this account, by their names
   * @default {}
   */
  limits?: Partial<
    Record<
      string,
      {
        /**
         * Starts per period; 0 pauses the account. Default: that of the rate limit
         * @min 0
         * @max 2147483647
         */
        limit?: number;
        /**
         * For `token_bucket`: the size of the bucket. Default: that of the rate limit
         * @min 0
         * @max 2147483647
         */
        burst?: number;
      }
    >
  >;
  /** Stored encrypted, and never returned. Omit the member to keep the stored credentials; null removes them */
  credentials?: (CredentialsInput | CredentialsStateInput) | null;
}

/** The members to change. Objects merge by member, and null removes a member or restores its default */
export interface AccountPatchInput {
  /**
   * The only tenant whose items may name the account. Default: `default`, or the tenant of an application's key. 1 to 63 characters: lower case letters, digits, dot, underscore, hyphen; starts with a letter or digit
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  tenant?: string | null;
  /**
   * Replaces the upstream's; null: that of the upstream
   * @format uri
   */
  base_url?: string | null;
  /** Sent with every call, and replace the upstream's headers of the same names. Stored and shown as written */
  headers?: Partial<Record<string, string | null>> | null;
  /** The sizes that rate limits with `by_partition` have for this account, by their names */
  limits?: Partial<
    Record<
      string,
      {
        /**
         * Starts per period; 0 pauses the account. Default: that of the rate limit
         * @min 0
         * @max 2147483647
         */
        limit?: number | null;
        /**
         * For `token_bucket`: the size of the bucket. Default: that of the rate limit
         * @min 0
         * @max 2147483647
         */
        burst?: number | null;
      } | null
    >
  > | null;
  /** null removes them */
  credentials?: CredentialsPatch | null;
}

/** A part of an advice, for a page that shows links and buttons */
export interface AdvicePiece {
  /** `quote`: text of the API or of a user. `item`: an idempotency key. `job`, `batch` and `failures`: a job, a poll or the failures of a batch. `items`: the refused items of the problem. `rule`: `text` is a rule in JSON. `receipt`, `replace` and `table`: the words for storing a receipt, for replacing a job, and for running a table again. For an unknown value, show `text` */
  is:
    | "text"
    | "quote"
    | "item"
    | "job"
    | "batch"
    | "failures"
    | "items"
    | "rule"
    | "receipt"
    | "replace"
    | "table";
  /** Its part of `advice` */
  text: string;
  /** The id of the job or batch, or the key of the item */
  value?: string;
}

/** An action that the advice names */
export interface AdvisedRequest {
  /** HTTP method */
  method: "POST" | "PUT";
  /** Path in this API, with its query */
  path: string;
  /** Headers to send, such as `Sluice-Tenant` */
  headers?: Partial<Record<string, string>>;
  /** Body to send. Add a `body` to that of a receipt, and it becomes the job's answer */
  body: Partial<Record<string, unknown>>;
  /** Send the request only if this is true. null: it is safe and useful without a question. `record_exists` means that the call has taken effect, and `record_absent` that it has not. After a create, the record exists. After an update, the record shows this change; that it exists proves nothing. After a delete, the record is gone. A POST can be an update too. If the record cannot show the effect, as after an increment, a person must decide. Later releases may add values; send no request whose `when` you do not know */
  when:
    | "record_exists"
    | "record_absent"
    | "cause_fixed"
    | "still_wanted"
    | "record_absent_and_still_wanted"
    | "record_absent_and_cause_fixed"
    | "not_wanted"
    | "cause_fixed_and_still_wanted"
    | "record_absent_and_cause_fixed_and_still_wanted"
    | null;
  /** The key of the job that `when` asks about. If that job replaces others, search for their items too. Absent: many jobs */
  idempotency_key?: string;
  /**
   * Present if `when` needs a call without an effect. A search before this time does not prove that, because the API may still apply the call
   * @format date-time
   */
  search_after?: string;
}

/** The answer to one item */
export type AnswerLine =
  | {
      /** Position of the item in the batch, from 0 */
      index: number;
      /** The key that identifies the call; null: none */
      idempotency_key: string | null;
      /**
       * Id of the job; for a row of a table, its last replacement
       * @format uuid
       */
      job_id: string;
      /** State of the job as it is now; null: it was deleted */
      state:
        | "scheduled"
        | "ready"
        | "running"
        | "succeeded"
        | "failed"
        | "held"
        | "cancelled"
        | "expired"
        | null;
      /** The reason for the state; null: none */
      reason: string | null;
      /** HTTP status of the response that ended the job; null: none did */
      status: number | null;
      /** The upstream's own message about a call that did not succeed. If no response has ended the job, it also has the status of the last call, and says whether a call may have taken effect. null: there is none */
      message: string | null;
      /** The job has succeeded, but its response looks like an error; else null */
      suspect: Suspect | null;
      /** The body has all that the upstream sent */
      complete: boolean;
      /** Selected headers of the response, by name in lower case */
      headers: AnswerLineHeaders;
      /** Absent if the job was not replaced */
      last_replacement?: Replacement;
      /** As given with the item that created the job; absent if none was */
      metadata?: AnswerLineMetadata;
      /** The JSON value of the response, or its text; null: nothing is stored, or the response to its pack has no element for the job. Absent if there is `body_base64` */
      body?: unknown;
      /** The body in base64, if it is not text */
      body_base64?: string;
      /** With `follow=true`: pass it as `cursor` to continue after this line */
      cursor?: string;
    }
  | {
      /** The last line of an export that broke off */
      error: Problem;
    };

/** Selected headers of the response, by name in lower case */
export type AnswerLineHeaders = Partial<Record<string, string>>;

/** As given with the item that created the job; absent if none was */
export type AnswerLineMetadata = Record<string, unknown>;

/** An API key, without its secret */
export interface ApiKey {
  /**
   * Names the key in the log (`key_id`), in its batches (`api_key_id`) and in this API; it is no secret
   * @format uuid
   */
  id: string;
  /** As it was given */
  name: string;
  /** Whose batches, jobs, keys and receipts it works on; a tenant sees only its own. Same syntax as names of definitions */
  tenant: string;
  /** The permissions of the key. `admin` includes none of the other scopes. `submit`: submit and manage jobs, also by receipts; `read`: read batches and jobs, and in the tenant `default` also `/metrics`; `receipts`: only put receipts; `admin`: everything under `/admin`; `accounts`: manage the accounts of its tenant; `erase`: erase jobs */
  scopes: ("submit" | "read" | "receipts" | "admin" | "accounts" | "erase")[];
  /**
   * When it was made
   * @format date-time
   */
  created_at: string;
}

/** A key to make */
export interface ApiKeyRequestInput {
  /**
   * For people: who uses it, where
   * @minLength 1
   * @maxLength 200
   */
  name: string;
  /**
   * The permissions of the key. `admin` includes none of the other scopes. `submit`: submit and manage jobs, also by receipts; `read`: read batches and jobs, and in the tenant `default` also `/metrics`; `receipts`: only put receipts; `admin`: everything under `/admin`; `accounts`: manage the accounts of its tenant; `erase`: erase jobs
   * @maxItems 6
   * @minItems 1
   */
  scopes: ("submit" | "read" | "receipts" | "admin" | "accounts" | "erase")[];
  /**
   * Whose batches, jobs, keys and receipts it works on; a tenant sees only its own. Same syntax as names of definitions
   * @default "default"
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  tenant?: string;
}

/** One call made for a job */
export interface Attempt {
  /** From 1; every call counts. Sent as `Sluice-Attempt` */
  number: number;
  /** The lease epoch of the attempt */
  epoch: number;
  /**
   * The worker that made it
   * @format uuid
   */
  worker_id: string;
  /** The outcome of the call; `unknown`: sent, and never answered */
  outcome:
    | "success"
    | "rejected"
    | "throttled"
    | "error"
    | "timeout"
    | "not_sent"
    | "unknown";
  /** The budget of the job that this call was counted against */
  charged: "attempt" | "throttle" | "none";
  /** HTTP status of the answer; null: there was none */
  status: number | null;
  /**
   * When the worker started the attempt
   * @format date-time
   */
  started_at: string;
  /**
   * When the request left the worker
   * @format date-time
   */
  sent_at: string | null;
  /**
   * When the attempt ended
   * @format date-time
   */
  ended_at: string;
  /** Time from when the job could run until it was claimed */
  slot_wait_ms: number | null;
  /** The wait that the answer asked for */
  retry_after_ms: number | null;
  /** Retry-After exceeded `retry_after_cap_s`, so Sluice waits only for that cap */
  retry_after_capped: boolean;
  /** The entry of `rules` of the upstream that decided what the answer meant, from 0; null: none did */
  rule: number | null;
  /** First 64 KiB of the answer */
  excerpt: string | null;
  /** The answer had more than was read */
  truncated: boolean;
  /** SHA-256 of the response bytes that were read, in hex */
  sha256: string | null;
  /** The upstream's own message: a member such as `/error/message`, and up to three listed errors with their fields, else the answer's first 200 characters; null: there was none */
  message: string | null;
  /** Why the call got no response; null: no error */
  error: string | null;
  /** The actual cost by rate limit, as the response reports it (`settle_from`); null: not reported */
  costs: Partial<Record<string, number>> | null;
  /**
   * The pack in which the job was sent. A sealed pack keeps its id when it is repeated. null: an ordinary call
   * @format uuid
   */
  pack_id: string | null;
  /** How many jobs shared this call; null: an ordinary call */
  pack_size: number | null;
  /** A result that arrived after the worker had lost the job. It does not change the job */
  late: {
    /** The outcome of the call; `unknown`: sent, and never answered */
    outcome:
      | "success"
      | "rejected"
      | "throttled"
      | "error"
      | "timeout"
      | "not_sent"
      | "unknown";
    /** HTTP status of the late answer; null: there was none */
    status: number | null;
    /**
     * When it happened
     * @format date-time
     */
    at: string;
  } | null;
}

/** One verdict per item, in order */
export interface BatchAnswer {
  /**
   * Id of the batch
   * @format uuid
   */
  batch_id: string;
  /** `completed`: the batch has no unfinished job, for example because all items were rejected; `counts` has the verdicts */
  status: "processing" | "completed";
  /**
   * When it was stored
   * @format date-time
   */
  created_at: string;
  /** As given with the batch; null: none was */
  correlation_id: string | null;
  /** The request was sent before under the same Idempotency-Key; this is the first answer again */
  replayed: boolean;
  /** Items by verdict */
  counts: ItemCounts;
  /** For people: a duplicate may need its own call, as after a change of `base_url`; an accepted item may apply a call twice, as after its key has expired; or an upstream or account overrides a header of an item. Absent if there are none */
  warnings?: string[];
  /** In the order of the items sent */
  items: {
    /** Position in the batch, from 0 */
    index: number;
    /** null: none, or not a legal one */
    idempotency_key: string | null;
    /** `derived`: the service made the key from the request */
    key_source?: "given" | "derived";
    /** `accepted`: durable, will run. `duplicate`: the key was already used for the same request. `conflict`: the key was already used for a different request. `rejected`: see `errors` */
    verdict: "accepted" | "duplicate" | "conflict" | "rejected";
    /**
     * Id of the new job, or of the existing job with this key
     * @format uuid
     */
    job_id?: string;
    /** State of that job when this was answered */
    job_state?:
      | "scheduled"
      | "ready"
      | "running"
      | "succeeded"
      | "failed"
      | "held"
      | "cancelled"
      | "expired";
    /** The existing job ended as failed, cancelled or expired; it does not run again by itself. Absent if it is overtaken, superseded or replaced */
    needs_retry?: true;
    /** With `needs_retry`: a call of that job may have taken effect, so a retry can repeat it */
    in_doubt?: true;
    /** With `needs_retry`: a person has dismissed that job */
    dismissed?: true;
    /** The fields in which a duplicate differed from its job, which keeps its own values. Absent if there are none, or if the job had ended */
    ignored?: (
      | "partition_key"
      | "run_at"
      | "expires_at"
      | "priority"
      | "queue"
      | "ordering_key"
    )[];
    /** The errors; empty or absent if there are none */
    errors?: ItemError[];
  }[];
}

/** The table from which a batch was made, and how to read it */
export interface BatchFile {
  /** The name of the file */
  name: string;
  /** In bytes */
  size: number;
  /** Of its bytes, in hex */
  sha256: string;
  /** The row with the names of the columns, from 1 */
  header_row: number | null;
  /** The sheet of a workbook, by its name or its number */
  sheet: string | null;
  /** The separator of a CSV file */
  delimiter: string | null;
  /** The encoding of a CSV file */
  encoding: string | null;
  /** The columns that a download adds: `name=/json/pointer` or `name=header:location` */
  add: string[];
  /** `visible`: hidden rows have no item */
  rows?: "visible" | "all";
  /** The table is a result: a download updates its columns, or keeps them and adds new ones */
  result?: "update" | "keep";
  /**
   * The method of the calls, if the table is a result
   * @minLength 1
   * @maxLength 10
   */
  method?: string;
}

/** A batch of calls to make */
export interface BatchInput {
  /**
   * The queue of items that name none. Default: `default`
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  queue?: string;
  /** What people call the batch, such as the name of its file. 1 to 255 Unicode code points; no control characters, no lone surrogates, no white space at the ends */
  name?: string | null;
  /** Your own id, stored with the batch and its jobs. 1 to 255 Unicode code points; no control characters, no lone surrogates, no white space at the ends */
  correlation_id?: string | null;
  /** true: an item without a key gets `sluice-` and a hash of its request. `with_partition`: the hash also covers its `partition_key`, so the same request for two accounts is two jobs. Default: false */
  derive_keys?: boolean | "with_partition";
  /** Reports on the batch with a POST for each event, signed as in Standard Webhooks. Needs `SLUICE_CALLBACK_SECRET` */
  callback?: {
    /**
     * The upstream to call
     * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
     */
    upstream: string;
    /**
     * Starts with `/`, appended to the base URL of the upstream
     * @maxLength 8192
     */
    path: string;
    /**
     * `ended`: the batch is completed or cancelled. `ended_again`: it has ended again after a retry. `needs_action`: jobs have begun to wait for a person, or only failing jobs are left. Default: `["ended"]`
     * @maxItems 3
     * @minItems 1
     */
    events?: ("ended" | "needs_action" | "ended_again")[];
  } | null;
  /** Fills what an item leaves out, field by field */
  defaults?: {
    /**
     * The upstream to call; required here or in `defaults`
     * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
     */
    upstream?: string;
    /** The HTTP method. Default: POST */
    method?: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
    /**
     * Starts with `/`, may carry a query; appended to the base URL of the upstream. Required here or in `defaults`
     * @maxLength 8192
     */
    path?: string;
    /** Headers of the call. They are not merged with `defaults.headers`, and the item is rejected if it omits one of those. Not allowed: connection headers, `host`, `content-length`, `Sluice-*` and the upstream's idempotency header */
    headers?: Partial<Record<string, string>>;
    /** Any JSON. It is sent as it was written, without the white space between tokens. If the `content-type` of the item or its upstream is `application/x-www-form-urlencoded` or `multipart/form-data`, it is sent as such a form. Under another type than JSON or a form, a string is rejected: use `body_text`. No body and `null` differ */
    body?: unknown;
    /** Instead of `body`: sent byte for byte as UTF-8, with the `content-type` of `headers` */
    body_text?: string;
    /** Instead of `body`: bytes in base64, sent with the `content-type` of `headers` */
    body_base64?: string;
    /**
     * The queue in which the job waits. Default: the queue of the batch
     * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
     */
    queue?: string;
    /** The account of the call. It selects the stored host and credentials, and limits with `by_partition` count it apart. 1 to 255 Unicode code points; no control characters, no lone surrogates, no white space at the ends */
    partition_key?: string | null;
    /** The record that the call changes. Jobs with the same upstream, partition key and ordering key run one at a time, in order of acceptance. Not allowed in a fifo queue. With a `run_at` in the future, it needs `supersede`. 1 to 255 Unicode code points; no control characters, no lone surrogates, no white space at the ends */
    ordering_key?: string | null;
    /** true: the item carries the whole new value, so it is safe to repeat. It cancels the job directly before it, if that job waits and has `supersede` and the same queue, method, path and headers. The item starts at its own `run_at`, so it can move a scheduled call. Needs `ordering_key` and its own `idempotency_key`, and excludes `expires_at` */
    supersede?: boolean | null;
    /**
     * Higher first among the jobs of one queue, upstream and account. Not in a fifo queue. Default: 0
     * @min -32768
     * @max 32767
     */
    priority?: number;
    /**
     * The earliest start. A time in the past means now and does not move the job ahead of others
     * @format date-time
     */
    run_at?: string | null;
    /**
     * The latest start. A job that still waits then expires
     * @format date-time
     */
    expires_at?: string | null;
    /**
     * How many calls this one counts as, in each rate limit that covers it. Default: 1
     * @min 1
     * @max 2147483647
     */
    cost?: number;
    /** Cost for each rate limit, such as `{ "tokens": 1800 }`. Other limits use their own estimate (`cost_from`), or `cost` if they have none. Replaces all `costs` of `defaults` */
    costs?: Partial<Record<string, number>>;
    /**
     * The job fails after so many. Default: the upstream's
     * @min 1
     * @max 1000
     */
    max_attempts?: number | null;
    /**
     * Time limit for one call, in milliseconds. A timeout under a tenth of the upstream's never counts as an outage. Default: the upstream's
     * @min 1
     * @max 7200000
     */
    timeout_ms?: number | null;
    /**
     * Your own version of the body, 1 to 255 ASCII characters. Sent as `Sluice-Payload-Version`
     * @pattern ^[\x21-\x7e](?:[\x20-\x7e]{0,253}[\x21-\x7e])?$
     */
    payload_version?: string | null;
  };
  /**
   * Each gets its own verdict; an invalid item does not affect the others
   * @maxItems 10000
   * @minItems 1
   */
  items: {
    /** Identifies the call within the tenant: 1 to 255 Unicode code points, no control characters, no lone surrogates, no white space at the ends; compared code point by code point. Required unless the batch has `derive_keys` */
    idempotency_key?: string | null;
    /**
     * What people call the item, such as `row 17: ada@example.com`: at most 200 Unicode code points, no U+0000, no lone surrogates. It is shown with the item and its job. It is not sent, and does not count when items, batches or lines are compared
     * @maxLength 200
     */
    label?: string | null;
    /** A JSON object of up to 2048 bytes, which comes back with the job, its answer and its results. It is not sent, and does not count when items are compared */
    metadata?: Partial<Record<string, unknown>> | null;
    /**
     * The upstream to call; required here or in `defaults`
     * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
     */
    upstream?: string;
    /** The HTTP method. Default: POST */
    method?: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
    /**
     * Starts with `/`, may carry a query; appended to the base URL of the upstream. Required here or in `defaults`
     * @maxLength 8192
     */
    path?: string;
    /** Headers of the call. They are not merged with `defaults.headers`, and the item is rejected if it omits one of those. Not allowed: connection headers, `host`, `content-length`, `Sluice-*` and the upstream's idempotency header */
    headers?: Partial<Record<string, string>>;
    /** Any JSON. It is sent as it was written, without the white space between tokens. If the `content-type` of the item or its upstream is `application/x-www-form-urlencoded` or `multipart/form-data`, it is sent as such a form. Under another type than JSON or a form, a string is rejected: use `body_text`. No body and `null` differ */
    body?: unknown;
    /** Instead of `body`: sent byte for byte as UTF-8, with the `content-type` of `headers` */
    body_text?: string;
    /** Instead of `body`: bytes in base64, sent with the `content-type` of `headers` */
    body_base64?: string;
    /**
     * The queue in which the job waits. Default: the queue of the batch
     * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
     */
    queue?: string;
    /** The account of the call. It selects the stored host and credentials, and limits with `by_partition` count it apart. 1 to 255 Unicode code points; no control characters, no lone surrogates, no white space at the ends */
    partition_key?: string | null;
    /** The record that the call changes. Jobs with the same upstream, partition key and ordering key run one at a time, in order of acceptance. Not allowed in a fifo queue. With a `run_at` in the future, it needs `supersede`. 1 to 255 Unicode code points; no control characters, no lone surrogates, no white space at the ends */
    ordering_key?: string | null;
    /** true: the item carries the whole new value, so it is safe to repeat. It cancels the job directly before it, if that job waits and has `supersede` and the same queue, method, path and headers. The item starts at its own `run_at`, so it can move a scheduled call. Needs `ordering_key` and its own `idempotency_key`, and excludes `expires_at` */
    supersede?: boolean | null;
    /**
     * Higher first among the jobs of one queue, upstream and account. Not in a fifo queue. Default: 0
     * @min -32768
     * @max 32767
     */
    priority?: number;
    /**
     * The earliest start. A time in the past means now and does not move the job ahead of others
     * @format date-time
     */
    run_at?: string | null;
    /**
     * The latest start. A job that still waits then expires
     * @format date-time
     */
    expires_at?: string | null;
    /**
     * How many calls this one counts as, in each rate limit that covers it. Default: 1
     * @min 1
     * @max 2147483647
     */
    cost?: number;
    /** Cost for each rate limit, such as `{ "tokens": 1800 }`. Other limits use their own estimate (`cost_from`), or `cost` if they have none. Replaces all `costs` of `defaults` */
    costs?: Partial<Record<string, number>>;
    /**
     * The job fails after so many. Default: the upstream's
     * @min 1
     * @max 1000
     */
    max_attempts?: number | null;
    /**
     * Time limit for one call, in milliseconds. A timeout under a tenth of the upstream's never counts as an outage. Default: the upstream's
     * @min 1
     * @max 7200000
     */
    timeout_ms?: number | null;
    /**
     * Your own version of the body, 1 to 255 ASCII characters. Sent as `Sluice-Payload-Version`
     * @pattern ^[\x21-\x7e](?:[\x20-\x7e]{0,253}[\x21-\x7e])?$
     */
    payload_version?: string | null;
    /** The key of an earlier job that this item corrects. When the item is accepted, that job is cancelled or dismissed and is never sent again. If it runs, has succeeded or was replaced already, the item is rejected with `cannot_replace`. If the earlier call may have had its effect, the new job is `held`. 1 to 255 Unicode code points; no control characters, no lone surrogates, no white space at the ends */
    replaces?: string | null;
    /**
     * The id of an earlier job with this `idempotency_key`. The item is a duplicate of that job, even if the key is forgotten or the request differs. It never makes a job: without that job, it is rejected
     * @format uuid
     */
    duplicate_of?: string;
  }[];
}

/** One item of a batch, with the state of its job */
export interface BatchItem {
  /** Position in the batch, from 0 */
  index: number;
  /** The key that identifies the call; null: none */
  idempotency_key: string | null;
  /** Who made the key; null: there is none. `derived`: the service made the key from the request */
  key_source: "given" | "derived" | null;
  /** As given with the item; null: none was */
  label: string | null;
  /** The result of submitting the item */
  verdict: "accepted" | "duplicate" | "conflict" | "rejected";
  /**
   * Id of the job; null: there is none
   * @format uuid
   */
  job_id: string | null;
  /** The current state of the job; null if the item has no job */
  job_state:
    | "scheduled"
    | "ready"
    | "running"
    | "succeeded"
    | "failed"
    | "held"
    | "cancelled"
    | "expired"
    | null;
  /** HTTP status of the response that ended the job */
  response_status: number | null;
  /** Why the job failed or is held: the upstream's own message, or what went wrong with the last call; null: no message */
  message: string | null;
  /** The fields in which a duplicate differed from its job, which keeps its own values. Absent if there are none, or if the job had ended */
  ignored?: (
    | "partition_key"
    | "run_at"
    | "expires_at"
    | "priority"
    | "queue"
    | "ordering_key"
  )[];
  /** The errors; empty or absent if there are none */
  errors: ItemError[];
}

/** How many jobs changed to each state; a dry run only counts them */
export interface BatchJudged {
  /** Failed or held jobs that have succeeded now */
  succeeded: number;
  /** Succeeded jobs that have failed now */
  failed: number;
  /** Succeeded jobs that are held now, because their call may have taken effect */
  held: number;
}

/** One cause that keeps a batch from a full success, and its next step */
export interface BatchProblem {
  /** `failing`: Sluice still tries a call, a lookup or a poll. `cooling`: the API has refused each call for an hour, has named a wait of over an hour, or has been down for five minutes. `cannot_connect`: connections or requests for a token keep failing. `service`: the overview has another problem that keeps the jobs waiting. `not_accepted`: items are rejected or in conflict. `order_blocked`: jobs wait behind a held job of another batch. `not_sent`: a receipt, or a success at another `base_url`, has kept a call from being sent. `duplicates`: the batch is cancelled, but the jobs of its duplicates have not ended. Later releases may add kinds */
  kind:
    | "failed"
    | "held"
    | "failing"
    | "suspect_successes"
    | "not_accepted"
    | "stopped"
    | "paused"
    | "cooling"
    | "order_blocked"
    | "broken_stream"
    | "cancelled"
    | "expired"
    | "replaced"
    | "dismissed"
    | "deleted"
    | "not_sent"
    | "duplicates"
    | "no_workers"
    | "cannot_connect"
    | "service";
  /** The same in each poll while the cause lasts, and unique in the list */
  id?: string;
  /** A person has to do something. false: it only reports or warns */
  needs_action: boolean;
  /** What is wrong, in one sentence with the count and the API's own message */
  title: string;
  /**
   * How many jobs it concerns, with the jobs that wait behind a held job or a stop. For `not_accepted`, the items. If `title` says "at least", there may be more. null: Sluice knows only an example, or no number
   * @min 0
   */
  jobs: number | null;
  /**
   * An example; null: there is none
   * @format uuid
   */
  job_id: string | null;
  /** The upstream that it is about */
  upstream?: string;
  /** The HTTP status that the example got */
  status?: number;
  /** The API's whole message to the example, or the first error of an item */
  message?: string;
  /** For `not_accepted`: the verdict of the items */
  verdict?: "rejected" | "conflict";
  /**
   * For `not_accepted`: the index of an example
   * @min 0
   */
  index?: number;
  /** Only `/failures` has all jobs and their steps. Absent: false */
  is_sample?: boolean;
  /** The `id` of the problem whose step comes first */
  waits_for?: string;
  /** The next step and its warnings, for people */
  advice: string;
  /** `advice` in typed pieces. Absent: it is only text */
  advice_pieces?: AdvicePiece[];
  /** The requests that carry out `advice`. They are alternatives: send one, and poll again. Reads, new items and changes of definitions are not listed */
  advised_requests: AdvisedRequest[];
}

/** The progress of a batch */
export interface BatchProgress {
  /**
   * Id of the batch
   * @format uuid
   */
  batch_id: string;
  /** As given with the batch, such as the name of its file; null: none was */
  name: string | null;
  /** The upstreams of its jobs */
  upstreams: string[];
  /** The `id` of the API key that submitted it, or `bootstrap` for SLUICE_ADMIN_KEY. null: it was submitted without a key, is a callback, or its key was not recorded */
  api_key_id: string | null;
  /**
   * The batch that this callback reports on. Absent: it is no callback
   * @format uuid
   */
  callback_of?: string;
  /** `incomplete`: the stream has not ended, so more items may come. `completed`: all jobs have ended, and the `conclusion` of a poll says whether all went well; a `held` job has not ended. `cancelled`: the batch was cancelled, and none of the jobs that it created is scheduled, ready or running */
  status: "incomplete" | "processing" | "completed" | "cancelled";
  /** What to do next. null: pause, and poll again. `success`: all went well. `action_required`: take the step in `advice`, and poll again. `failure`: stop polling; some calls may have taken effect, and `advice` or `condition` says what was not done. It can change later, when someone acts or a lane heals */
  conclusion: "success" | "action_required" | "failure" | null;
  /** The state of an upstream, a limit or a batch, with its cause. All routes compute it by one rule */
  condition: Condition;
  /** The batch is `processing`, and each unfinished job is held, waits behind a held job, is paused, or is in a stopped lane. `condition.cause` says why. A stopped lane may still heal by itself */
  waits_for_person: boolean;
  /** Each unfinished job has kept failing for five minutes or an hour, or waits behind such a job or for a person. The conclusion is `action_required`, but Sluice keeps trying. Absent: false */
  only_failing?: boolean;
  /** One entry for each cause, at most ten. Entries with `needs_action` come first, and then the largest. Send one of their requests, and poll again. Absent: none */
  problems?: BatchProblem[];
  /** For people: the problem and the step that `advised_requests` belong to, and then the titles of the other `problems`. Absent: there is nothing to say */
  advice?: string;
  /** The requests that carry out `advice`. They are alternatives: send one, and poll again. Reads, new items and changes of definitions are not listed */
  advised_requests?: AdvisedRequest[];
  /**
   * When it was stored
   * @format date-time
   */
  created_at: string;
  /**
   * When the last of its jobs ended
   * @format date-time
   */
  completed_at: string | null;
  /**
   * When the batch was cancelled
   * @format date-time
   */
  cancelled_at: string | null;
  /** As given with the batch; null: none was */
  correlation_id: string | null;
  /** Items by verdict */
  counts: ItemCounts;
  /** Jobs behind its accepted and duplicate items, by state */
  jobs: JobCounts;
  /** Responses that ended its jobs */
  answers: {
    /**
     * Responses that are stored
     * @min 0
     */
    kept: number;
    /**
     * Answers that were too long, so that only their start is stored
     * @min 0
     */
    incomplete: number;
  };
  /**
   * Succeeded jobs whose response looks like an error. `/failures` lists them in groups
   * @min 0
   */
  suspects: number;
  /**
   * How many of the scheduled, ready and running jobs the API has accepted and is working on. Absent: none
   * @min 0
   */
  following?: number;
  /**
   * How many of the cancelled jobs were superseded, which is no failure. Absent: none
   * @min 0
   */
  superseded?: number;
  /** true: its stream broke off, and Sluice has closed it by itself, so items may be missing. Absent: no */
  abandoned?: boolean;
  /** Its last 20 callbacks, newest first. Absent: none */
  callbacks?: {
    /**
     * The batch of the callback
     * @format uuid
     */
    batch_id: string;
    /**
     * The job that delivers the callback
     * @format uuid
     */
    job_id: string;
    /** What the callback reports */
    event: "ended" | "needs_action" | "ended_again";
    /** The state of that job; `succeeded`: the callback was delivered */
    state:
      | "scheduled"
      | "ready"
      | "running"
      | "succeeded"
      | "failed"
      | "held"
      | "cancelled"
      | "expired";
    /**
     * When it was stored
     * @format date-time
     */
    created_at: string;
  }[];
  /** Recent callbacks that could not be sent, for example because their upstream was deleted. They have no job, and are not tried again. Absent: none */
  unsent_callbacks?: {
    /** What the callback would have reported */
    event: "ended" | "needs_action" | "ended_again";
    /** As for a rejected item, such as `unknown_upstream` */
    code: string;
    /** For people */
    message: string;
    /**
     * When it was due
     * @format date-time
     */
    created_at: string;
  }[];
  /**
   * POSTs and PATCHes that were sent again after a call in doubt, such as a timeout, a 500 or a 504. If the API ignores idempotency keys, each may have taken effect twice. A call that only a person may repeat does not count
   * @min 0
   */
  repeated: number;
  /**
   * Ended jobs out of all; 1 where there is none
   * @min 0
   * @max 1
   */
  progress: number;
  /** The stopped lane in which jobs of the batch wait; if there are several, the one that was stopped last. null: none is stopped. The jobs stay `ready` and go on after `POST /v1/batches/{batch_id}/resume` */
  held_by: HeldBy | null;
  /** When the batch is expected to end. null: it has ended; or it waits for something that is paused, stopped or held; or Sluice cannot estimate the time yet, because no worker runs, or because no rate limit applies and no call has ended */
  eta: Eta | null;
}

/** Result of a retry of many jobs */
export interface BatchRetried {
  /** Jobs that run again; a dry run only counts them */
  retried: number;
  /** Selected, but left as they are. Retry or dismiss one of them by itself to see why */
  skipped: number;
  /** How many of the skipped jobs a later job of their ordering key has overtaken. Left out if there is none */
  overtaken?: number;
  /** How many of the skipped jobs are in doubt, so that a retry could apply their calls twice. Left out if there is none, or if the request names them by `job_ids`, `pack_id`, `"state": "held"` or `"in_doubt": true` */
  in_doubt?: number;
  /** For people: what to do about `in_doubt`, and why jobs were skipped */
  warnings?: string[];
  /** The jobs that run again, by their state before the retry. States without a job are left out */
  by_state: {
    /** Jobs that were failed */
    failed?: number;
    /** Jobs that were held */
    held?: number;
    /** Jobs that were cancelled */
    cancelled?: number;
    /** Jobs that were expired */
    expired?: number;
  };
}

/** A batch, without its job counts */
export interface BatchSummary {
  /**
   * Id of the batch
   * @format uuid
   */
  batch_id: string;
  /** As given with the batch, such as the name of its file; null: none was */
  name: string | null;
  /** The upstreams of its jobs */
  upstreams: string[];
  /** The `id` of the API key that submitted it, or `bootstrap` for SLUICE_ADMIN_KEY. null: it was submitted without a key, is a callback, or its key was not recorded */
  api_key_id: string | null;
  /**
   * The batch that this callback reports on. Absent: it is no callback
   * @format uuid
   */
  callback_of?: string;
  /** `incomplete`: the stream has not ended, so more items may come. `completed`: all jobs have ended, and the `conclusion` of a poll says whether all went well; a `held` job has not ended. `cancelled`: the batch was cancelled, and none of the jobs that it created is scheduled, ready or running */
  status: "incomplete" | "processing" | "completed" | "cancelled";
  /** The state of an upstream, a limit or a batch, with its cause. All routes compute it by one rule */
  condition: Condition;
  /** As in the batch itself. null: many batches are unfinished, and this page did not get to this one */
  waits_for_person: boolean | null;
  /** The job of a batch of one item. Absent: it has more items, or no job */
  job?: JobSummary;
  /**
   * Its failed and expired jobs, counted up to 1,000
   * @min 0
   */
  failed_jobs: number;
  /** It has suspect successes. For its duplicates, only the 1,000 newest suspects of the service count */
  has_suspects: boolean;
  /** All its jobs have ended, and some were cancelled or superseded. Absent if the batch itself was cancelled */
  has_cancelled_jobs?: true;
  /**
   * When it was stored
   * @format date-time
   */
  created_at: string;
  /**
   * When the batch was cancelled
   * @format date-time
   */
  cancelled_at: string | null;
  /** As given with the batch; null: none was */
  correlation_id: string | null;
  /** Items by verdict */
  counts: ItemCounts;
  /**
   * Ended jobs out of all. null: many batches are unfinished, and this page did not get to this one
   * @min 0
   * @max 1
   */
  progress: number | null;
  /** The stopped lane in which jobs of the batch wait; null: none, or unknown */
  held_by: HeldBy | null;
  /** When the batch is expected to end, apart from held jobs, jobs that keep failing, and the jobs behind them; null: it has ended or is paused, only such jobs are left, or the time is unknown */
  eta: Eta | null;
}

/** The state of an upstream, a limit or a batch, with its cause. All routes compute it by one rule */
export interface Condition {
  /** The first that applies. `paused`: by a person, or after a restore. `stopped`: the API refuses all calls or gives no token. `outage`: many calls in a row have failed, or Sluice cannot connect. `cooling`: closed until a time. `waiting`: for a worker, a token or a start time. `exhausted`: the quota is used up for more than 2 s. `slowed`: calls are spread after refusals. `probing`: calls start again after a cooldown. `held`: the remaining jobs need a decision. `open`: nothing is in the way of an upstream or a limit. `completed_with_failures`: an item was not accepted, or a job has failed or expired and was not replaced. The others are the `status` of a batch. More states may be added */
  state:
    | "paused"
    | "stopped"
    | "outage"
    | "cooling"
    | "waiting"
    | "exhausted"
    | "slowed"
    | "probing"
    | "held"
    | "open"
    | "incomplete"
    | "processing"
    | "completed_with_failures"
    | "completed"
    | "cancelled";
  /** Why, in a sentence that names the accounts if it concerns only some. A healthy backlog can have one too, such as an even pace. null: nothing is in the way */
  cause: string | null;
  /**
   * When it ends by itself; null: it does not, or the time is unknown
   * @format date-time
   */
  until: string | null;
}

/** A pause in calls after a 429 or 503 */
export interface Cooldown {
  /** null: of the whole upstream */
  partition_key: string | null;
  /** Its state */
  state: "cooling" | "probing";
  /**
   * Until when
   * @format date-time
   */
  until: string;
  /** Why the cooldown began */
  reason: string;
  /** HTTP status of the response that caused it; null: none did */
  status: number | null;
  /** The Retry-After that was seen */
  header: string | null;
  /**
   * The job whose response caused the cooldown; null: none, or it belongs to another tenant
   * @format uuid
   */
  job_id: string | null;
  /**
   * When it happened
   * @format date-time
   */
  at: string;
}

/** Set at the top of each body. The values are not encoded */
export type CredentialsFieldsInput = Partial<Record<string, string>>;

/** Sent with every request, also without a body. Required beside `lookups` or a `follow` rule */
export type CredentialsHeadersInput = Partial<Record<string, string>>;

/** Stored encrypted, and never returned. Any text can be a secret: `${NAME}` */
export type CredentialsInput =
  | {
      /** A header with a fixed value */
      type: "header";
      /**
       * The name of the header
       * @minLength 1
       * @maxLength 256
       * @default "authorization"
       */
      name?: string;
      /**
       * Its whole value, such as `Bearer …`
       * @minLength 1
       * @maxLength 8192
       */
      value: string;
    }
  | {
      /** A fixed token in the Authorization header (RFC 6750) */
      type: "bearer";
      /**
       * The token, without `Bearer`
       * @minLength 1
       * @maxLength 8192
       */
      token: string;
    }
  | {
      /** A parameter of the URL with a fixed value */
      type: "query";
      /**
       * The name of the parameter
       * @minLength 1
       * @maxLength 256
       */
      name: string;
      /**
       * Its value, not percent-encoded
       * @minLength 1
       * @maxLength 8192
       */
      value: string;
    }
  | {
      /** Members of a JSON object or fields of a form, with fixed values */
      type: "body";
      /** Set at the top of each body. The values are not encoded */
      fields: CredentialsFieldsInput;
      /** Sent with every request, also without a body. Required beside `lookups` or a `follow` rule */
      headers?: CredentialsHeadersInput;
    }
  | {
      /** HTTP Basic authentication (RFC 7617) */
      type: "basic";
      /**
       * The user name, without a colon
       * @maxLength 8192
       */
      username: string;
      /**
       * The password; empty if the API takes its key as the user name
       * @maxLength 8192
       */
      password: string;
    }
  | {
      /** Sluice fetches access tokens with the secret of a client */
      type: "oauth2_client_credentials";
      /**
       * The token endpoint. The same addresses are allowed as for `base_url`
       * @minLength 1
       * @maxLength 8192
       */
      token_url: string;
      /**
       * The id of the OAuth client
       * @minLength 1
       * @maxLength 8192
       */
      client_id: string;
      /**
       * Where the token request has the id and the secret: in its Authorization header, or in its body
       * @default "basic"
       */
      client_auth?: "basic" | "body";
      /**
       * The format of the body of the token request
       * @default "form"
       */
      token_request?: "form" | "json";
      /** More parameters of the token request, such as `audience` */
      params?: TokenParamsInput;
      /**
       * The header that carries the access token
       * @minLength 1
       * @maxLength 256
       * @default "authorization"
       */
      header?: string;
      /**
       * The text before the token, with its space. Default: `Bearer ` in `authorization`, and else none
       * @maxLength 8192
       */
      prefix?: string;
      /**
       * The scopes to ask for, separated by spaces
       * @maxLength 8192
       */
      scope?: string;
      /**
       * The secret of the OAuth client
       * @minLength 1
       * @maxLength 8192
       */
      client_secret: string;
    }
  | {
      /** Sluice fetches access tokens with a refresh token */
      type: "oauth2_refresh_token";
      /**
       * The token endpoint. The same addresses are allowed as for `base_url`
       * @minLength 1
       * @maxLength 8192
       */
      token_url: string;
      /**
       * The id of the OAuth client
       * @minLength 1
       * @maxLength 8192
       */
      client_id: string;
      /**
       * Where the token request has the id and the secret: in its Authorization header, or in its body
       * @default "basic"
       */
      client_auth?: "basic" | "body";
      /**
       * The format of the body of the token request
       * @default "form"
       */
      token_request?: "form" | "json";
      /** More parameters of the token request, such as `audience` */
      params?: TokenParamsInput;
      /**
       * The header that carries the access token
       * @minLength 1
       * @maxLength 256
       * @default "authorization"
       */
      header?: string;
      /**
       * The text before the token, with its space. Default: `Bearer ` in `authorization`, and else none
       * @maxLength 8192
       */
      prefix?: string;
      /**
       * The scopes to ask for, separated by spaces
       * @maxLength 8192
       */
      scope?: string;
      /**
       * The secret of the OAuth client; a public client has none
       * @maxLength 8192
       */
      client_secret?: string;
      /**
       * The refresh token. If the provider rotates it, Sluice stores the new one
       * @minLength 1
       * @maxLength 8192
       */
      refresh_token: string;
    }
  | {
      /** Sluice fetches access tokens with a signed assertion (RFC 7523) */
      type: "oauth2_jwt_bearer";
      /**
       * The token endpoint. The same addresses are allowed as for `base_url`
       * @minLength 1
       * @maxLength 8192
       */
      token_url: string;
      /**
       * The id of the OAuth client, if the provider wants it beside the assertion
       * @minLength 1
       * @maxLength 8192
       */
      client_id?: string;
      /**
       * Where the token request has the id and the secret: in its Authorization header, or in its body
       * @default "basic"
       */
      client_auth?: "basic" | "body";
      /**
       * The format of the body of the token request
       * @default "form"
       */
      token_request?: "form" | "json";
      /** More parameters of the token request, such as `audience` */
      params?: TokenParamsInput;
      /**
       * The header that carries the access token
       * @minLength 1
       * @maxLength 256
       * @default "authorization"
       */
      header?: string;
      /**
       * The text before the token, with its space. Default: `Bearer ` in `authorization`, and else none
       * @maxLength 8192
       */
      prefix?: string;
      /**
       * The scopes to ask for, separated by spaces
       * @maxLength 8192
       */
      scope?: string;
      /**
       * The claim `iss`: the address of a service account, or the id of a client
       * @minLength 1
       * @maxLength 8192
       */
      issuer: string;
      /**
       * The RSA key that signs the assertion with RS256, as PEM without a passphrase
       * @minLength 1
       * @maxLength 8192
       */
      private_key: string;
      /**
       * The claim `sub`: the user to act for
       * @minLength 1
       * @maxLength 8192
       */
      subject?: string;
      /**
       * The claim `aud`. Default: `token_url`
       * @minLength 1
       * @maxLength 8192
       */
      audience?: string;
      /**
       * The secret of that client
       * @minLength 1
       * @maxLength 8192
       */
      client_secret?: string;
    }
  | {
      /** Sluice signs each call with AWS Signature Version 4 */
      type: "aws_sigv4";
      /**
       * The id of the access key
       * @minLength 1
       * @maxLength 8192
       */
      access_key_id: string;
      /**
       * The secret of the access key
       * @minLength 1
       * @maxLength 8192
       */
      secret_access_key: string;
      /**
       * The token of temporary credentials
       * @maxLength 8192
       */
      session_token?: string;
      /**
       * The region of the endpoint, such as `us-east-1`
       * @minLength 1
       * @maxLength 8192
       */
      region: string;
      /**
       * The signing name of the service, such as `s3` or `ses`
       * @minLength 1
       * @maxLength 8192
       */
      service: string;
    }
  | {
      /** Sluice signs each call as in Standard Webhooks */
      type: "standard_webhooks";
      /**
       * `whsec_` and 16 to 64 bytes in base64
       * @minLength 1
       * @maxLength 8192
       */
      secret: string;
      /**
       * Adds a second signature, while the receiver changes to `secret`
       * @minLength 1
       * @maxLength 8192
       */
      previous_secret?: string;
    };

/** Stored credentials without their values. Send it back in a PUT to keep them */
export interface CredentialsState {
  /** The kind of credentials */
  type:
    | "header"
    | "bearer"
    | "query"
    | "body"
    | "basic"
    | "oauth2_client_credentials"
    | "oauth2_refresh_token"
    | "oauth2_jwt_bearer"
    | "aws_sigv4"
    | "standard_webhooks";
  /** Grows when a PUT or PATCH changes them */
  version: number;
  /**
   * When the token endpoint refused them for good, so that you must send new ones; null: it has not
   * @format date-time
   */
  refused_at: string | null;
  /** Why the last request for a token failed; null: it did not */
  error: string | null;
}

/** Stored credentials without their values. Send it back in a PUT to keep them */
export interface CredentialsStateInput {
  /** The kind of credentials */
  type:
    | "header"
    | "bearer"
    | "query"
    | "body"
    | "basic"
    | "oauth2_client_credentials"
    | "oauth2_refresh_token"
    | "oauth2_jwt_bearer"
    | "aws_sigv4"
    | "standard_webhooks";
  /** Grows when a PUT or PATCH changes them */
  version: number;
  /**
   * When the token endpoint refused them for good, so that you must send new ones; null: it has not
   * @format date-time
   */
  refused_at: string | null;
  /** Why the last request for a token failed; null: it did not */
  error: string | null;
}

/** Which dead letters to dismiss: either `filter` or `job_ids` */
export interface DismissDeadLettersInput {
  /** All dead letters that match. Without a filter, or with an empty one, `all` must be true */
  filter?: {
    /** Only jobs in this state */
    state?: "failed" | "held";
    /** Only jobs with this `reason`, as `attempts_exhausted` or `outcome_unknown` */
    reason?: string;
    /** Only jobs of this upstream */
    upstream?: string;
    /** Only jobs of this queue */
    queue?: string;
    /**
     * Only jobs that this batch created
     * @format uuid
     */
    batch_id?: string;
    /**
     * Only the jobs of this pack, as `pack_id` of an attempt names it
     * @format uuid
     */
    pack_id?: string;
    /**
     * Only jobs that ended or became held at or after this time, such as `2026-12-01T12:00:00Z`
     * @format date-time
     */
    ended_since?: string;
    /**
     * Only jobs that ended or became held before this time
     * @format date-time
     */
    ended_until?: string;
    /**
     * Only jobs whose last response had this HTTP status
     * @min 100
     * @max 999
     */
    status?: number;
    /** Only jobs with this `in_doubt`. A retry with true can apply their calls twice */
    in_doubt?: boolean;
    /**
     * Only jobs in the same group of failures as this job, such as the `job_id` of a group. 404 if the job is not a failure now
     * @format uuid
     */
    like_job?: string;
    /** Only jobs whose retry under the same key is proven to apply no call twice. It skips a job behind another dead letter of its ordering key, or behind an unsafe one of its FIFO lane. It takes a held pack only together with `pack_id` */
    safe_to_retry?: true;
  };
  /**
   * These jobs, if they are dead letters
   * @maxItems 10000
   * @minItems 1
   */
  job_ids?: string[];
  /**
   * Selects all dead letters, if there is no filter
   * @default false
   */
  all?: boolean;
  /**
   * Only count
   * @default false
   */
  dry_run?: boolean;
}

/** Result of dismissing many jobs */
export interface Dismissed {
  /** Jobs that were dismissed; a dry run only counts them */
  dismissed: number;
  /** Selected, but left as they are. Retry or dismiss one of them by itself to see why */
  skipped: number;
}

/** A job, and the result of dismissing it */
export interface DismissedJob extends Job {
  /** 1 if this request dismissed the job, or would without `dry_run`; else 0 */
  dismissed: number;
  /** 1 if the job was already dismissed; else 0 */
  skipped: number;
}

/** The verdicts that a batch would get, and when it would be done */
export interface DryRunAnswer extends Omit<BatchAnswer, "batch_id" | "replayed" | "items"> {
  /** There is none: nothing was stored */
  batch_id: null;
  /** A dry run is never a replay */
  replayed: false;
  /** In the order of the items sent */
  items: {
    /** Position in the batch, from 0 */
    index: number;
    /** null: none, or not a legal one */
    idempotency_key: string | null;
    /** `derived`: the service made the key from the request */
    key_source?: "given" | "derived";
    /** `accepted`: durable, will run. `duplicate`: the key was already used for the same request. `conflict`: the key was already used for a different request. `rejected`: see `errors` */
    verdict: "accepted" | "duplicate" | "conflict" | "rejected";
    /**
     * Id of the existing job with this key; null if this batch would create the job
     * @format uuid
     */
    job_id?: string | null;
    /** State of that job when this was answered */
    job_state?:
      | "scheduled"
      | "ready"
      | "running"
      | "succeeded"
      | "failed"
      | "held"
      | "cancelled"
      | "expired";
    /** The existing job ended as failed, cancelled or expired; it does not run again by itself. Absent if it is overtaken, superseded or replaced */
    needs_retry?: true;
    /** With `needs_retry`: a call of that job may have taken effect, so a retry can repeat it */
    in_doubt?: true;
    /** With `needs_retry`: a person has dismissed that job */
    dismissed?: true;
    /** The fields in which a duplicate differed from its job, which keeps its own values. Absent if there are none, or if the job had ended */
    ignored?: (
      | "partition_key"
      | "run_at"
      | "expires_at"
      | "priority"
      | "queue"
      | "ordering_key"
    )[];
    /** The errors; empty or absent if there are none */
    errors?: ItemError[];
  }[];
  /** Nothing was stored */
  dry_run: true;
  /** When the batch would end if it were submitted now */
  eta: Eta | null;
  /** The calls of the items that may go in packs. Absent: there are no such items */
  packing?: {
    /** Accepted items whose upstream has `packs`, outside FIFO queues */
    jobs: number;
    /** The calls that they make if they all wait together. Splits, and windows that count items, can add calls */
    calls: number;
    /** What these calls cost, by rate limit */
    costs: Partial<Record<string, number>>;
  };
}

/** The body of the callback for a batch that has ended again after a retry */
export interface EndedAgainCallback extends Omit<EndedCallback, "event"> {
  /** Why Sluice calls */
  event: "ended_again";
}

/** The body of the callback for a batch that is completed or cancelled */
export interface EndedCallback {
  /** Why Sluice calls */
  event: "ended";
  /**
   * Id of the batch
   * @format uuid
   */
  batch_id: string;
  /** The tenant of the batch; absent: the tenant `default` */
  tenant?: string;
  /** `incomplete`: the stream has not ended, so more items may come. `completed`: all jobs have ended, and the `conclusion` of a poll says whether all went well; a `held` job has not ended. `cancelled`: the batch was cancelled, and none of the jobs that it created is scheduled, ready or running */
  status: "incomplete" | "processing" | "completed" | "cancelled";
  /**
   * When it was stored
   * @format date-time
   */
  created_at: string;
  /**
   * When the last of its jobs ended
   * @format date-time
   */
  completed_at: string | null;
  /** As given with the batch; null: none was */
  correlation_id: string | null;
  /** Items by verdict */
  counts: ItemCounts;
  /** Jobs behind its accepted and duplicate items, by state */
  jobs: JobCounts;
  /**
   * Succeeded jobs whose response looks like an error. `/failures` lists them in groups
   * @min 0
   */
  suspects: number;
}

/** An estimate from the rate limits and their usage, the jobs ahead, cooldowns, paces, `run_at` and the calls so far. It changes over time */
export interface Eta {
  /**
   * When the last of its jobs is expected to end, as things stand
   * @format date-time
   */
  at: string;
  /** The rate limit, or the upstream with a cooldown, a pace or an overload, that determines the time; null: call duration, worker slots, fifo order or `run_at` determines it */
  limited_by: string | null;
}

/** The receiver's own evidence that the effect was applied */
export interface EvidenceInput {
  /**
   * HTTP status that the call would have returned
   * @min 100
   * @max 599
   */
  status?: number | null;
  /** The body that the call would have returned: text as it is, any other value as JSON */
  body?: unknown;
  /**
   * For people: where the evidence comes from
   * @maxLength 4000
   */
  note?: string | null;
}

/** Why a job has not run */
export interface Explanation {
  /**
   * The job that was asked about
   * @format uuid
   */
  job_id: string;
  /** The current state */
  state:
    | "scheduled"
    | "ready"
    | "running"
    | "succeeded"
    | "failed"
    | "held"
    | "cancelled"
    | "expired";
  /** It is ready and waits for nothing but a worker slot */
  runnable: boolean;
  /** Position among the due jobs of its lane, from 1. In a fifo queue, all unfinished jobs count. null: the job is running or has ended */
  position: number | null;
  /** For people: what fails, since when, and when Sluice gives up. It is about the job, or an earlier job that blocks it. null: neither is failing */
  failing: string | null;
  /** For people: the job is sealed in a pack, was split, or is held because of its pack. null: none of these */
  pack: string | null;
  /** The step that `advice` describes. `correct`: fix the cause and retry, or replace the item. `retry_pack`: only one retry of the whole pack is safe. `judge`: apply the corrected definition to the stored responses. `look_only`: let Sluice search. `search`: check at the API whether the call has taken effect, before any retry. `none`: send nothing. Later releases may add steps */
  step?:
    | "retry"
    | "correct"
    | "fresh_key"
    | "replace"
    | "resubmit"
    | "retry_pack"
    | "judge"
    | "look_only"
    | "search"
    | "poll_again"
    | "dismiss"
    | "see_replacement"
    | "correction_unsent"
    | "none";
  /**
   * `step` is only for this job, which comes first in an ordering key or a FIFO lane. Another retry could overtake it
   * @format uuid
   */
  step_job_id?: string;
  /** The next step for a held or unsuccessful job, for people */
  advice?: string;
  /** `advice` in typed pieces. Absent: it is only text */
  advice_pieces?: AdvicePiece[];
  /** The requests that carry out `advice`. They are alternatives: send one, and poll again. Reads, new items and changes of definitions are not listed */
  advised_requests?: AdvisedRequest[];
  /** The job was cancelled after a call that may have taken effect, and a retry can apply it twice. Absent: false */
  cancelled_in_doubt?: boolean;
  /** Only beside `advice`: the upstream has no idempotency keys, so `fresh_key` changes nothing. Absent: false */
  keyless?: boolean;
  /** Everything that blocks the job, starting with causes that block its whole lane; empty: the next claim takes the job */
  waiting_on: {
    /** `window`: a rate limit has no room for it and those before it, is paused, or has as many calls in flight as it may. `stopped`: an answer such as 401 said that no call of its lane would succeed; `detail` has that answer, or says that the OAuth credentials were refused. `token`: an OAuth access token has yet to be fetched; `detail` says why the last request for it failed. `cooldown`: the upstream said 429 or 503, or the rate is coming back after that. `pace`: calls to the upstream are spread or limited to a number in flight, and its turn has not come. `retries`: retries of its lane have failed, so other jobs go first. `scheduled`: its `run_at`, the backoff of a retry, or the pause before a lookup. `fifo`: a job before it in its lane is unfinished. `order`: an earlier job of its ordering key is unfinished; if that job is in another queue, the waits of its lane follow. `slot`: all worker slots are taken. `lease`: it runs, under the lease of a worker. `held`: a person decides. `ended`: there is nothing to wait for */
    kind:
      | "scheduled"
      | "slot"
      | "stopped"
      | "queue_paused"
      | "upstream_paused"
      | "cooldown"
      | "window"
      | "pace"
      | "retries"
      | "fifo"
      | "order"
      | "token"
      | "lease"
      | "held"
      | "ended";
    /** Name of the limit, upstream, queue or worker. For `order`, the id of the job whose turn it is. For a held job, the reason; for an ended job, the state */
    name: string | null;
    /** Set if the window, cooldown, pace, token or stopped lane applies to one partition */
    partition_key: string | null;
    /**
     * The earliest time at which this is over. null: unknown, or another wait ends later
     * @format date-time
     */
    until: string | null;
    /** For people */
    detail: string;
  }[];
}

/** One item per line, in their order */
export type ExportLine =
  | BatchItem
  | {
      /** The last line of an export that broke off */
      error: Problem;
    };

/** Unfinished jobs whose calls fail for the same cause */
export interface FailingGroup {
  /** The upstream that was called */
  upstream: string;
  /** HTTP status of the last failed call; null: there was no response */
  status: number | null;
  /** The upstream's own message to `job_id`, or what went wrong with its call */
  message: string | null;
  /** Number of jobs with this cause */
  jobs: number;
  /** How many of them have made a call that may have taken effect */
  in_doubt: number;
  /**
   * Since when `job_id` has been failing
   * @format date-time
   */
  first_at: string;
  /**
   * When `retry.for_s`, or a wait at a 409, ends for `job_id`; null: only its attempts count
   * @format date-time
   */
  gives_up_at: string | null;
  /**
   * One of the jobs, as an example
   * @format uuid
   */
  job_id: string;
  /** The label of its item in this batch; null: none */
  label: string | null;
  /** What to do, for people */
  advice: string;
  /** `advice` in typed pieces. Absent: it is only text */
  advice_pieces?: AdvicePiece[];
  /** The requests that carry out `advice`. They are alternatives: send one, and poll again. Reads, new items and changes of definitions are not listed */
  advised_requests: AdvisedRequest[];
}

/** Failures with the same cause */
export interface FailureGroup {
  /** The upstream that was called */
  upstream: string;
  /** The state of `job_id` */
  state: "failed" | "cancelled" | "expired" | "held";
  /** `reason` of the jobs, such as `rejected_by_upstream` */
  reason: string | null;
  /** HTTP status of the last response; null: there was none */
  status: number | null;
  /** The upstream's own message to `job_id`, or what went wrong with its last call. Messages that differ only in values, such as ids and addresses, are in one group */
  message: string | null;
  /** Number of jobs with this cause */
  jobs: number;
  /**
   * When the first of them failed; null: not known
   * @format date-time
   */
  first_at: string | null;
  /**
   * When the last of them failed; null: not known
   * @format date-time
   */
  last_at: string | null;
  /**
   * One of the jobs, as an example
   * @format uuid
   */
  job_id: string;
  /** The label of `job_id`. In the groups of a batch: the label of its item in this batch. null: none */
  label: string | null;
  /** How many of the jobs have a call that may have taken effect */
  in_doubt: number;
  /** The step that `advice` describes. `correct`: fix the cause and retry, or replace the item. `retry_pack`: only one retry of the whole pack is safe. `judge`: apply the corrected definition to the stored responses. `look_only`: let Sluice search. `search`: check at the API whether the call has taken effect, before any retry. `none`: send nothing. Later releases may add steps */
  step:
    | "retry"
    | "correct"
    | "fresh_key"
    | "replace"
    | "resubmit"
    | "retry_pack"
    | "judge"
    | "look_only"
    | "search"
    | "poll_again"
    | "dismiss"
    | "see_replacement"
    | "correction_unsent"
    | "none";
  /**
   * `step` is only for this job, which comes first in an ordering key or a FIFO lane. Another retry could overtake it
   * @format uuid
   */
  step_job_id?: string;
  /** The next step, for people */
  advice: string;
  /** `advice` in typed pieces. Absent: it is only text */
  advice_pieces?: AdvicePiece[];
  /** The requests that carry out `advice`. They are alternatives: send one, and poll again. Reads, new items and changes of definitions are not listed */
  advised_requests: AdvisedRequest[];
  /** The jobs are overtaken, so a retry skips them. Submit the current value of each record, or dismiss them. false: no job of the group is overtaken */
  overtaken: boolean;
  /** The jobs are held, and their retry only polls their operations again. Absent: false */
  retry_polls?: boolean;
  /** The API accepted the call of `job_id`, and `status` is that of the deciding poll. Absent: false */
  operation_ended?: boolean;
  /** Some of the jobs were cancelled after a call that may have taken effect, and a retry can apply them twice. Absent: false */
  cancelled_in_doubt?: boolean;
  /** A rule for the upstream that would make such jobs wait instead of fail. `throttle`: the response states a rate limit, and the rule goes first. Or many jobs got this 4xx while others succeeded, and the rule goes last. `unavailable`: 404 pages came in a row after successes, and the rule goes first. `stop`: a bot filter has responded. null: nothing suggests a rule */
  rule: Rule | null;
}

/** Failures by cause */
export interface FailureGroups {
  /** The largest groups first, at most 100 */
  items: FailureGroup[];
  /** Suspect successes. The largest groups first, at most 100 */
  suspects: SuspectGroup[];
  /** Unfinished jobs whose calls fail, and that Sluice still tries. A 429 counts only at an API with keys, after ten in a row while other calls succeeded. The largest groups first, at most 100. Only a batch has this member */
  failing?: FailingGroup[];
  /** `failing` covers only a sample of at most 1,000 jobs, so more may be failing. Absent: false */
  failing_sampled?: boolean;
  /** The items that were not accepted, up to the first 100,000. The largest groups first, at most 100. Only a batch has this member */
  refused?: RefusedGroup[];
}

/** A lane in which no call would succeed, according to an answer of the upstream such as 401 */
export interface HeldBy {
  /** Why the jobs wait */
  reason: "stopped";
  /** The upstream of the lane */
  upstream: string;
  /** The partition key of the lane; null: none */
  partition_key: string | null;
  /**
   * The job whose answer stopped the lane
   * @format uuid
   */
  job_id: string;
  /** HTTP status of that answer */
  status: number | null;
  /** The upstream's own message; null: it gave none */
  message: string | null;
  /**
   * When the lane was stopped
   * @format date-time
   */
  at: string;
  /** The answer states a rate limit or has a Retry-After. If it is a throttle, add this rule to the upstream, and resume. Absent: nothing suggests that */
  rule?: {
    /** The method of the request, or a list of methods. A lookup, a poll and `probe_path` use GET */
    method?:
      | "GET"
      | "POST"
      | "PUT"
      | "PATCH"
      | "DELETE"
      | "HEAD"
      | "OPTIONS"
      | ("GET" | "POST" | "PUT" | "PATCH" | "DELETE" | "HEAD" | "OPTIONS")[];
    /** A status, a class such as `"5xx"`, or a list of them */
    status?: (number | string) | (number | string)[];
    /** Values by header name. `*` at the end of a value matches any remainder */
    header?: Partial<Record<string, string>>;
    /** Values by JSON pointer, in which a segment `*` matches any member or index. The pointer `""` is the whole body. `*` at the end of a text matches any remainder */
    body?: Partial<Record<string, ExpectedValue>>;
    /**
     * A text in the body, in the same letter case. The body need not be JSON
     * @minLength 1
     * @maxLength 1000
     */
    contains?: string;
    /** What a response that meets all conditions means. `unavailable`: the API is down, and has not handled the call. `follow`: the API has accepted the call, and does the work later */
    then:
      | "success"
      | "fail"
      | "retry"
      | "unavailable"
      | "throttle"
      | "stop"
      | "hold"
      | "follow";
    /** For `follow`: how to ask for the result. Without `status`, such a rule matches only a 2xx */
    follow?: Follow;
    /** For `throttle`, `retry` and `unavailable`: how long to wait, in seconds, or a JSON pointer to the wait in the response, in seconds or with a unit such as `5s` */
    retry_after?: number | string;
    /** As `retry_after`, but in milliseconds. If it gives a wait, `retry_after` is not used */
    retry_after_ms?: number | string;
    /**
     * For `stop`: the seconds until one job tries again. The wait then doubles. Default: wait for a person
     * @min 1
     * @max 900
     */
    probe_s?: number;
  };
}

/** Calls and the backlog, period by period */
export interface History {
  /** The range of the request */
  range: "hour" | "day";
  /** Name of the upstream; null: all upstreams together */
  upstream: string | null;
  /** Oldest first. The last period has not ended */
  periods: {
    /**
     * Its beginning
     * @format date-time
     */
    from: string;
    /**
     * Its end, which may be in the future
     * @format date-time
     */
    to: string;
    /**
     * Calls that ended with the outcome `success`; null: no data
     * @min 0
     */
    successes: number | null;
    /**
     * Calls that ended with neither a success nor a throttle, even if a retry succeeded; null: no data
     * @min 0
     */
    failures: number | null;
    /**
     * Calls that ended with the outcome `throttled`; null: no data
     * @min 0
     */
    throttles: number | null;
    /**
     * The highest number of `ready` jobs, sampled every 10 s. Large numbers are estimates; null: no data
     * @min 0
     */
    backlog: number | null;
    /** The time from sending a call to its end, to about 10 %; null: no call was measured */
    latency: {
      /**
       * Half of the calls took at most this long
       * @min 0
       */
      median_ms: number;
      /**
       * 95 % of the calls took at most this long
       * @min 0
       */
      p95_ms: number;
    } | null;
  }[];
  /** The time from sending a call to its end, to about 10 %; null: no call was measured */
  latency: {
    /**
     * Half of the calls took at most this long
     * @min 0
     */
    median_ms: number;
    /**
     * 95 % of the calls took at most this long
     * @min 0
     */
    p95_ms: number;
  } | null;
  /** The packs of the whole range. Absent: there was none */
  packs?: {
    /**
     * Calls that were packs, including packs of one job
     * @min 0
     */
    calls: number;
    /**
     * The jobs in them. A job counts in each of its calls
     * @min 0
     */
    jobs: number;
    /** Their average size */
    jobs_per_call: number;
  };
  /** What the callers of live calls got, the most frequent result first */
  live_calls: {
    /** The API's status, such as `401`, or the code of Sluice's own error, such as `wait_exceeded` */
    result: string;
    /**
     * Number of live calls with this result
     * @min 0
     */
    calls: number;
    /** Sluice's reason for the last of them; null: the API responded */
    reason: string | null;
    /**
     * When the last of them ended
     * @format date-time
     */
    last_at: string;
  }[];
}

/** The call behind an accepted item */
export interface Job extends Omit<JobSummary, "response"> {
  /** The headers of the item. Values are masked, except for a few harmless headers */
  headers: Partial<Record<string, string>>;
  /** As it was written. Absent where there is none, or where it is `body_text` or `body_base64` */
  body?: unknown;
  /** The body, where it was given as text */
  body_text?: string;
  /** The body, where it was given as base64 */
  body_base64?: string;
  /** The answer that ended it */
  response: {
    /** HTTP status of the answer */
    status: number;
    /** Selected headers of the response, by name in lower case */
    headers: Partial<Record<string, string>>;
    /** First 64 KiB of the answer; null: none is kept, or the response to its pack has no element for the job */
    excerpt: string | null;
    /** The answer was longer than the stored excerpt */
    truncated: boolean;
    /** SHA-256 of the response bytes that were read, in hex; null: none were read */
    sha256: string | null;
    /** The upstream's own message: a member such as `/error/message`, and up to three listed errors with their fields, else the answer's first 200 characters; null: there was none */
    message: string | null;
  } | null;
  /** Absent if the job was not replaced */
  last_replacement?: Replacement;
  /** The value of its idempotency header, only while its upstream has `key_format`. If its latest call was a pack, this is the pack's key */
  outbound_key?: string;
  /** Where it polls its operation, below `base_url`. An address that is not allowed is in the `error` of its last attempt */
  operation_path?: string;
  /**
   * The job before it in its ordering key; null: none
   * @format uuid
   */
  previous_job_id: string | null;
  /**
   * The job after it in its ordering key; null: none
   * @format uuid
   */
  next_job_id: string | null;
  /** Every call made for it, in order, unless `last_attempts` limits them */
  attempts: Attempt[];
  /** Calls that asked the upstream whether an attempt took effect. They spend no attempts */
  reconciliations: {
    /**
     * When it happened
     * @format date-time
     */
    at: string;
    /** null: no answer came */
    status: number | null;
    /** `applied` ends the job, and `absent` sends the call again. The `rules` of a lookup can find a record `failed`, `held` or `unfinished`. A poll finds its operation `working` or `ended`. Otherwise, Sluice asks again */
    verdict:
      | "applied"
      | "absent"
      | "throttled"
      | "unclear"
      | "working"
      | "ended"
      | "failed"
      | "held"
      | "unfinished";
    /** Why it has not ended the doubt */
    error?: string;
  }[];
}

/** The data of a `job` event */
export interface JobEvent {
  /**
   * Id of the job
   * @format uuid
   */
  job_id: string;
  /** Position of its item in the batch, from 0; the first where it has several */
  index: number;
  /** The key that identifies the call; null: none */
  idempotency_key: string | null;
  /** `succeeded`, `failed`, `cancelled` or `expired`; or `held`, which a person decides */
  state:
    | "scheduled"
    | "ready"
    | "running"
    | "succeeded"
    | "failed"
    | "held"
    | "cancelled"
    | "expired";
  /** The reason for the state; null: none */
  reason: string | null;
  /** HTTP status of the response that ended the job */
  response_status: number | null;
  /** Why the job failed or is held: the upstream's own message, or what went wrong with the last call; null: no message */
  message: string | null;
}

/** A job, without headers, body and attempts */
export interface JobSummary {
  /**
   * Id of the job
   * @format uuid
   */
  job_id: string;
  /**
   * The batch that created the job
   * @format uuid
   */
  batch_id: string;
  /** The key that identifies the call */
  idempotency_key: string;
  /** Who made the key */
  key_source: "given" | "derived";
  /** As given with the item that created the job; null: none was */
  metadata: Record<string, unknown> | null;
  /** As given with the item that created the job; null: none was */
  label: string | null;
  /** The queue it is in */
  queue: string;
  /** The upstream it calls */
  upstream: string;
  /** A label for counting quota, such as an account; null: none */
  partition_key: string | null;
  /** The record that the call changes; null: the job keeps no order */
  ordering_key: string | null;
  /** The call carries the whole new value of its record */
  supersede: boolean;
  /** HTTP method of the call */
  method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** Path of the call, after the base URL of the upstream */
  path: string;
  /** Its state */
  state:
    | "scheduled"
    | "ready"
    | "running"
    | "succeeded"
    | "failed"
    | "held"
    | "cancelled"
    | "expired";
  /** Why it failed or is held. `following`: the API has accepted its call, and is working on it */
  reason: string | null;
  /** Why it has failed: the upstream's own message, or what went wrong with the last call; null: it has not failed, has no message, or was erased */
  message: string | null;
  /** A finished call of the job, or of a job that it replaces, may have taken effect, and nothing has decided it. A cancel, an expiry or a dismissal does not end the doubt */
  in_doubt: boolean;
  /** Its retry polls its operation again, and does not repeat its call. Absent: false */
  retry_polls?: boolean;
  /** Higher first within a lane */
  priority: number;
  /** Units that the job uses from each rate limit that covers it */
  cost: number;
  /** Costs by rate limit that override `cost`, as submitted or estimated; null: none */
  costs: Partial<Record<string, number>> | null;
  /** Sent as `Sluice-Payload-Version`; null: none */
  payload_version: string | null;
  /** As given with the batch; null: none was */
  correlation_id: string | null;
  /**
   * Not before this time; null: at once
   * @format date-time
   */
  run_at: string | null;
  /**
   * Not started after this time; null: no such time
   * @format date-time
   */
  expires_at: string | null;
  /**
   * When it may run next; null where it runs, has ended, is held or paused
   * @format date-time
   */
  next_eligible_at: string | null;
  /**
   * Set while the job runs
   * @format date-time
   */
  lease_expires_at: string | null;
  /** The job's own, else the upstream's */
  max_attempts: number | null;
  /** Attempts spent; throttled answers spend none. With `retry.for_s`, it can exceed `max_attempts` */
  attempts_used: number;
  /** Throttled answers, which spend no attempt */
  throttles: number;
  /**
   * When the first call began that may have had an effect; null: no such call has ended
   * @format date-time
   */
  first_sent_at: string | null;
  /**
   * When its first failed call began; null: none has failed, or the job is held or has ended
   * @format date-time
   */
  failing_since: string | null;
  /**
   * `failing_since` plus `retry.for_s`. Sluice tries the job until then, and for longer in an outage. A wait at a 409 for an earlier call ends sooner, and this is then its end. null: the job is not failing, or only its attempts count, as after a POST that `resend` may apply twice
   * @format date-time
   */
  gives_up_at: string | null;
  /** The source of the outcome. `response`: the upstream's answer to the call, a success or one that failed the job at once; `receipt`: a receipt from the receiver; `reconciled`: the response to a lookup. null: it has not ended, or no answer decided it (a budget was spent, it was cancelled, it expired, its cost fits no limit) */
  evidence: "response" | "receipt" | "reconciled" | null;
  /** The job has succeeded, but its response looks like an error; else null */
  suspect: Suspect | null;
  /** The answer that ended it; its excerpt is with the job */
  response: {
    /** HTTP status of the answer */
    status: number;
    /** The answer was longer than the stored excerpt */
    truncated: boolean;
    /** SHA-256 of the response bytes that were read, in hex; null: none were read */
    sha256: string | null;
  } | null;
  /**
   * When it was stored
   * @format date-time
   */
  created_at: string;
  /**
   * When it ended; null: it has not
   * @format date-time
   */
  ended_at: string | null;
  /**
   * When a person dismissed the job. It is then no longer a dead letter. null: not dismissed
   * @format date-time
   */
  dismissed_at: string | null;
  /**
   * When the request and the answers of the job were erased; null: they were not
   * @format date-time
   */
  erased_at: string | null;
  /**
   * The job that was submitted in its place (`replaces`); this one is never sent again. null: none
   * @format uuid
   */
  replaced_by: string | null;
  /**
   * The job with a newer value that has cancelled this one; null: none
   * @format uuid
   */
  superseded_by: string | null;
  /** The job has not succeeded, and a retry is refused because a later job of its ordering key is running or may have taken effect. false for a replaced or superseded job */
  overtaken: boolean;
  /**
   * That later job; null: there is none, or retention has deleted it
   * @format uuid
   */
  overtaken_by: string | null;
  /** Its last attempt that has ended; null: none has */
  last_call: {
    /** HTTP status of the response; null: there was none */
    status: number | null;
    /** From sending the request to the end of the attempt; null: it was not sent, or the time is unknown */
    duration_ms: number | null;
    /**
     * When the attempt ended
     * @format date-time
     */
    ended_at: string;
    /** The API's own id of the request, from a response header whose name ends with `request-id`; null: none is stored */
    request_id: string | null;
  } | null;
}

/** Which jobs to change */
export interface JobsActionInput {
  /** The filters of `GET /v1/jobs`. A job must pass them all. At least one is required */
  filter: {
    /**
     * Only jobs whose id ends with these 8 digits, with or without `#`
     * @pattern ^#?[0-9a-fA-F]{8}$
     */
    short_id?: string;
    /** Only jobs in this state */
    state?:
      | "scheduled"
      | "ready"
      | "running"
      | "succeeded"
      | "failed"
      | "held"
      | "cancelled"
      | "expired";
    /** Only jobs with this `reason`, such as `attempts_exhausted` */
    reason?: string;
    /** Only jobs with this `in_doubt`. A retry with true can apply their calls twice */
    in_doubt?: boolean;
    /** Only jobs of this queue */
    queue?: string;
    /** Only jobs of this upstream */
    upstream?: string;
    /**
     * Only jobs that this batch created
     * @format uuid
     */
    batch_id?: string;
    /** Only jobs with this key. Several jobs match if the key expired and was used again */
    idempotency_key?: string;
    /** Only jobs of batches with this correlation id */
    correlation_id?: string;
    /**
     * Only jobs whose last call got this HTTP status
     * @min 100
     * @max 599
     */
    status?: number;
    /** Only jobs with this partition key */
    partition_key?: string;
    /**
     * Only jobs whose `path` contains this text. Case matters, and no character is a wildcard
     * @minLength 1
     */
    path_contains?: string;
    /**
     * Only jobs with this label, or with this text after its first `: `. `H-6` finds `row 7: H-6`
     * @minLength 1
     */
    label?: string;
    /** Only jobs with this ordering key */
    ordering_key?: string;
    /** Only jobs whose `metadata` has all members of this object, which has at most 4,096 characters as JSON. For a number above 2^53, give it as JSON text */
    metadata?: Partial<Record<string, unknown>> | string;
    /**
     * Only the jobs of this pack, as `pack_id` of an attempt names it
     * @format uuid
     */
    pack_id?: string;
    /**
     * Only jobs created at or after this time, such as `2026-12-01T00:00:00Z`
     * @format date-time
     */
    since?: string;
    /**
     * Only jobs created before this time
     * @format date-time
     */
    until?: string;
    /**
     * Only jobs that ended or became held at or after this time, such as `2026-12-01T12:00:00Z`
     * @format date-time
     */
    ended_since?: string;
    /**
     * Only jobs that ended or became held before this time
     * @format date-time
     */
    ended_until?: string;
  };
  /**
   * Only count
   * @default false
   */
  dry_run?: boolean;
  /** `next_cursor` of the response before, for the same `filter` and `dry_run` */
  cursor?: string | null;
}

/** What one request of an action has done */
export interface JobsChanged {
  /** Jobs that this request has changed; a dry run only counts them */
  changed: number;
  /** Selected, but left as they are, such as a job whose call is running */
  skipped: number;
  /** The changed jobs, by their state before. States without a job are left out */
  by_state: {
    /** Jobs that were scheduled */
    scheduled?: number;
    /** Jobs that were ready */
    ready?: number;
    /** Jobs that were running */
    running?: number;
    /** Jobs that were succeeded */
    succeeded?: number;
    /** Jobs that were failed */
    failed?: number;
    /** Jobs that were held */
    held?: number;
    /** Jobs that were cancelled */
    cancelled?: number;
    /** Jobs that were expired */
    expired?: number;
  };
  /** How many of the skipped jobs a later job of their ordering key has overtaken. Left out if there is none */
  overtaken?: number;
  /** How many of the skipped jobs are in doubt, so that a retry could apply their calls twice. Left out if there is none, or if the request names them by `job_ids`, `pack_id`, `"state": "held"` or `"in_doubt": true` */
  in_doubt?: number;
  /** For people: what to do about `in_doubt`, and why jobs were skipped */
  warnings?: string[];
  /** Sealed packs that a retry has skipped, because the filter selects only some of their held jobs. Left out if there is none */
  partial_packs?: {
    /**
     * Use it as a filter to retry the whole pack
     * @format uuid
     */
    pack_id: string;
  }[];
  /** Repeat the request with this `cursor`; null: the action is complete */
  next_cursor: string | null;
}

/** Which jobs to erase */
export interface JobsErasureInput extends JobsActionInput {}

/** Which jobs to retry */
export interface JobsRetryInput {
  /** The filters of `GET /v1/jobs`. A job must pass them all. At least one is required */
  filter: {
    /**
     * Only jobs whose id ends with these 8 digits, with or without `#`
     * @pattern ^#?[0-9a-fA-F]{8}$
     */
    short_id?: string;
    /** Only jobs in this state. The retry of a `held` job may apply its call twice */
    state: "failed" | "cancelled" | "expired" | "held";
    /** Only jobs with this `reason`, such as `attempts_exhausted` */
    reason?: string;
    /** Only jobs with this `in_doubt`. A retry with true can apply their calls twice */
    in_doubt?: boolean;
    /** Only jobs of this queue */
    queue?: string;
    /** Only jobs of this upstream */
    upstream?: string;
    /**
     * Only jobs that this batch created
     * @format uuid
     */
    batch_id?: string;
    /** Only jobs with this key. Several jobs match if the key expired and was used again */
    idempotency_key?: string;
    /** Only jobs of batches with this correlation id */
    correlation_id?: string;
    /**
     * Only jobs whose last call got this HTTP status
     * @min 100
     * @max 599
     */
    status?: number;
    /** Only jobs with this partition key */
    partition_key?: string;
    /**
     * Only jobs whose `path` contains this text. Case matters, and no character is a wildcard
     * @minLength 1
     */
    path_contains?: string;
    /**
     * Only jobs with this label, or with this text after its first `: `. `H-6` finds `row 7: H-6`
     * @minLength 1
     */
    label?: string;
    /** Only jobs with this ordering key */
    ordering_key?: string;
    /** Only jobs whose `metadata` has all members of this object, which has at most 4,096 characters as JSON. For a number above 2^53, give it as JSON text */
    metadata?: Partial<Record<string, unknown>> | string;
    /**
     * Only the jobs of this pack, as `pack_id` of an attempt names it
     * @format uuid
     */
    pack_id?: string;
    /**
     * Only jobs created at or after this time, such as `2026-12-01T00:00:00Z`
     * @format date-time
     */
    since?: string;
    /**
     * Only jobs created before this time
     * @format date-time
     */
    until?: string;
    /**
     * Only jobs that ended or became held at or after this time, such as `2026-12-01T12:00:00Z`
     * @format date-time
     */
    ended_since?: string;
    /**
     * Only jobs that ended or became held before this time
     * @format date-time
     */
    ended_until?: string;
  };
  /**
   * Only count
   * @default false
   */
  dry_run?: boolean;
  /** `next_cursor` of the response before, for the same `filter` and `dry_run` */
  cursor?: string | null;
  /** Let the upstream's `lookups` decide: a found record ends the job, a proven absence sends its call, and any other result holds it. Takes only jobs in doubt that get a lookup */
  look_only?: boolean;
}

/** An account in a list */
export interface ListedAccount extends Account {
  /** Why the account cannot send; null: it can. Only with the parameter `trouble` or `order=troubled_first` */
  trouble?: {
    /** `refused`: the token endpoint has refused the grant or the credentials. `stopped`: the API refuses its calls. `no_token`: the token endpoint fails, and Sluice tries again while jobs wait. `outage`: the API is down for the account or its host, and no call has succeeded since. `blocked`: a held job blocks its FIFO lane. `failing`: a job has spent its attempts and is still tried, and no call of the account has succeeded since */
    cause:
      | "refused"
      | "stopped"
      | "no_token"
      | "outage"
      | "blocked"
      | "failing";
    /** HTTP status of the response; null: there was none */
    status: number | null;
    /** What the API or the token endpoint said; null: nothing */
    message: string | null;
    /**
     * The account has been in trouble at least since then, with this cause or another; null: unknown
     * @format date-time
     */
    since: string | null;
  } | null;
}

/** What a client needs to compare a row with an earlier call */
export interface ListedCall {
  /** The key that identifies the call */
  idempotency_key: string;
  /** Whether the key still finds the call. `expiring`: it can be forgotten within a day */
  key_state: "kept" | "expiring" | "forgotten";
  /**
   * Id of the job
   * @format uuid
   */
  job_id: string;
  /**
   * The batch that created the job; null: the job is deleted
   * @format uuid
   */
  batch_id: string | null;
  /** A batch with the name `batch_name` has the call. Also true if either name is missing */
  in_named_batch: boolean;
  /** HTTP method of the call; null: the job is deleted or erased */
  method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE" | null;
  /** Path of the call; null: the job is deleted or erased */
  path: string | null;
  /** The JSON body of a POST, a PATCH or a PUT that has not succeeded, as it was written; otherwise null */
  body_json: string | null;
  /** The ordering key of the job. Absent: it has none */
  ordering_key?: string;
  /**
   * When a job with an ordering key was stored. A retry does not change it
   * @format date-time
   */
  ordered_at?: string;
  /** A later job of its ordering key forbids a retry. Absent: false */
  overtaken?: boolean;
  /** The item had headers */
  has_headers: boolean;
  /** The state of the job */
  state:
    | "scheduled"
    | "ready"
    | "running"
    | "succeeded"
    | "failed"
    | "held"
    | "cancelled"
    | "expired";
  /** Why it failed or is held */
  reason: string | null;
  /** How many calls were made */
  attempts: number;
  /**
   * Its last attempt shared one call with all jobs of this pack; null: it was an ordinary call, or is not known
   * @format uuid
   */
  pack_id?: string | null;
  /** The job has not succeeded, but an attempt may have taken effect */
  outcome_unknown: boolean;
  /** The job waits at a 409 for its earlier call. Absent: false */
  waits_at_conflict?: boolean;
  /** A retry only polls its operation again. Absent: false */
  retry_polls?: boolean;
  /** A person has dismissed the job */
  dismissed: boolean;
  /** Another job was submitted in its place */
  replaced: boolean;
  /**
   * The id of that job. Absent: there is none
   * @format uuid
   */
  replaced_by?: string;
  /**
   * When the job was stored, or last retried by a person
   * @format date-time
   */
  started_at: string;
  /**
   * When the job was stored, or a key of its batch last came again, to within an hour
   * @format date-time
   */
  submitted_at: string;
  /**
   * When its last attempt ended, or the running one began; null: not known
   * @format date-time
   */
  called_at: string | null;
}

/** What the sender of a request may do */
export interface Me {
  /** Requests need an API key */
  keys_enabled: boolean;
  /** Name of the key that was sent; null: none was */
  name: string | null;
  /** The tenant whose data it sees */
  tenant: string;
  /** What it allows */
  scopes: ("submit" | "read" | "receipts" | "admin" | "accounts" | "erase")[];
}

/** The body of the callback for a batch whose jobs have begun to wait for a person */
export interface NeedsActionCallback extends Omit<EndedCallback, "event" | "suspects"> {
  /** Why Sluice calls */
  event: "needs_action";
  /** Why jobs of the batch wait for a person now, the new causes first */
  causes: {
    /** `stopped`: the API refuses the calls of a lane. `needs_consent`: the token endpoint has refused the grant or the credentials. `held`: a person must retry or dismiss jobs. `failing`: only failing jobs are left, which Sluice keeps trying */
    cause: "stopped" | "needs_consent" | "held" | "failing";
    /** The upstream of the jobs */
    upstream: string;
    /** The `reason` of the held jobs; null: another cause */
    reason: string | null;
    /** HTTP status of the refusal; null: there is none */
    status: number | null;
    /** The text of the newest refusal; null: there is none */
    message: string | null;
    /** The partition keys of the waiting jobs, the new ones first. A long list is cut; see `account_count` */
    accounts: string[];
    /** The accounts that began to wait since a callback last named them. Later callbacks name any that did not fit */
    new_accounts: string[];
    /**
     * How many accounts wait for this cause. Jobs without a partition key have no account
     * @min 0
     */
    account_count: number;
  }[];
}

/** A key that was just made; `key` is shown this once */
export interface NewApiKey extends ApiKey {
  /** Send it as `Authorization: Bearer …`. Shown this once: only its hash is kept */
  key: string;
}

/** The state of the service at a glance, all tenants together */
export interface Overview {
  /**
   * When the figures were taken, at most some seconds ago
   * @format date-time
   */
  at: string;
  /** `action`: a person has to do something. `notice`: something is closed, failing, slowed or paused, or differs from the config file */
  status: "ok" | "notice" | "action";
  /** The state of the service in a few sentences */
  summary: string;
  /** The most urgent first. Each kind comes once before any kind comes again */
  problems: OverviewProblem[];
  /**
   * How many problems follow these
   * @min 0
   */
  more_problems: number;
  /** Jobs by state. Large numbers are estimates */
  jobs: {
    /**
     * Waits for its `run_at`, or for its next attempt
     * @min 0
     */
    scheduled: number;
    /**
     * May run as soon as windows and slots allow
     * @min 0
     */
    ready: number;
    /**
     * A worker has it
     * @min 0
     */
    running: number;
    /**
     * Done
     * @min 0
     */
    succeeded: number;
    /**
     * Ended without success
     * @min 0
     */
    failed: number;
    /**
     * A person has to decide
     * @min 0
     */
    held: number;
    /**
     * Cancelled by a person
     * @min 0
     */
    cancelled: number;
    /**
     * `expires_at` passed before a start
     * @min 0
     */
    expired: number;
  };
  /**
   * Jobs that Sluice tries again after a failed call, up to 5,000. Absent: none
   * @min 0
   */
  failing_jobs?: number;
  /** The fleet */
  workers: {
    /**
     * Worker processes
     * @min 0
     */
    live: number;
    /**
     * Their worker slots
     * @min 0
     */
    slots: number;
    /**
     * Slots in use
     * @min 0
     */
    running: number;
  };
  /** The ten tenants with the most waiting jobs, the largest first. Large numbers are estimates */
  tenants: {
    /** Its name, as in `Sluice-Tenant` */
    name: string;
    /**
     * Its jobs that are due
     * @min 0
     */
    ready: number;
    /**
     * Its jobs that wait for a later time
     * @min 0
     */
    scheduled: number;
  }[];
  /** Queues that are paused or have jobs waiting, the fullest first, at most 20 */
  queues: {
    /** Its name */
    queue: string;
    /** A person has paused it */
    paused: boolean;
    /**
     * Jobs that are due
     * @min 0
     */
    waiting_jobs: number;
    /**
     * Age of the oldest job that could start now; null: none could
     * @min 0
     */
    oldest_eligible_age_seconds: number | null;
    /**
     * Age of the oldest job that a rate limit, a pace or a cooldown keeps waiting
     * @min 0
     */
    oldest_throttled_age_seconds: number | null;
  }[];
  /** Upstreams that have work or a problem: first those that are not open, then the busiest, at most 20 */
  upstreams: {
    /** Its name */
    upstream: string;
    /** `cooling` and `slowed` may concern a part of its partitions only */
    state: "open" | "slowed" | "probing" | "cooling" | "stopped" | "paused";
    /**
     * How many of its accounts are stopped, up to 1,000
     * @min 0
     */
    stopped_accounts: number;
    /** Its state and the cause; null: PostgreSQL cannot be used, or the figures are old */
    condition: Condition | null;
    /**
     * When a cooldown ends; null: there is none
     * @format date-time
     */
    until: string | null;
    /**
     * Jobs that are due
     * @min 0
     */
    waiting_jobs: number;
    /**
     * Jobs whose call is under way
     * @min 0
     */
    running_jobs: number;
    /**
     * Jobs that have failed in the last hour
     * @min 0
     */
    failed_jobs: number;
    /** `failed_jobs` may be too low, because Sluice reads only 1,000 failures */
    has_more_failed: boolean;
  }[];
  /** Rate limits, the fullest first, at most 20 */
  windows: {
    /** Name of the rate limit */
    limit: string;
    /** State of its fullest window */
    state: "open" | "exhausted" | "cooling" | "paused";
    /** Its state and the cause; null: PostgreSQL cannot be used, or the figures are old */
    condition: Condition | null;
    /** Its period in seconds */
    per: number;
    /**
     * Most starts per period, or the size of a token bucket; null: no limit on starts
     * @min 0
     */
    capacity: number | null;
    /**
     * What a token bucket gains in each period; null: it is no token bucket
     * @min 0
     */
    refill: number | null;
    /**
     * Starts that are left now, in its fullest window
     * @min 0
     */
    remaining: number | null;
    /**
     * When an exhausted window opens next; null: it is open, or a person has to open it
     * @format date-time
     */
    opens_at: string | null;
    /**
     * Number of its windows: one, or one for each partition key that is in use
     * @min 0
     */
    windows: number;
  }[];
}

/** Something that is wrong, and what to do about it */
export interface OverviewProblem {
  /** `database`: PostgreSQL cannot be used. `commits_hang`: PostgreSQL does not confirm commits. `unwritten_outcomes`: a worker cannot store the outcomes of its calls. `stale`: the figures are old, so the state is unknown. `no_workers`: no worker is running. `unreadable_definition`: a stored definition has a field or a value that this version does not know. `unknown_time_zone`: PostgreSQL does not know the time zone of a rate limit, so its quota does not renew. `not_starting`: jobs could start, but do not. `stopped`: an upstream refuses all calls, or lookups or polls, for example with a 401, or its token endpoint refuses the credentials. `cannot_connect`: connections fail for a reason that waiting cannot cure, such as an untrusted certificate, or the DNS resolver fails. `no_token`: requests for an OAuth token fail, and Sluice repeats them. `live_refused`: Sluice or the API has refused at least half of the recent live calls to an upstream. `order_blocked`: jobs wait behind a held job, because of their ordering key or their FIFO queue. `callback_failing`: the receiver of callbacks does not accept them. `held`: jobs need a decision. `failed`: jobs have failed in the last hour. `suspect_successes`: jobs have succeeded in the last day with a response that looks like an error. `cooling`: an upstream asked for a pause, or is down, or a failover has closed a limit. If jobs wait, an outage needs action after five minutes, a quota that refuses each call after an hour, and so does a limit that a failover keeps closed for over five more. `failing`: the calls of jobs have been failing for five minutes outside an outage, and Sluice still tries them. `failover`: a standby was promoted in the last day, and may lack the last commits. `paused`: a person has paused something, or the database was restored from a backup. `slowed`: an upstream refused faster calls, so Sluice spreads them. `config_differs`: the config file differs from a stored definition that Sluice keeps */
  kind:
    | "database"
    | "commits_hang"
    | "unwritten_outcomes"
    | "stale"
    | "no_workers"
    | "unreadable_definition"
    | "unknown_time_zone"
    | "not_starting"
    | "stopped"
    | "cannot_connect"
    | "no_token"
    | "live_refused"
    | "order_blocked"
    | "callback_failing"
    | "held"
    | "failed"
    | "suspect_successes"
    | "cooling"
    | "failing"
    | "failover"
    | "paused"
    | "slowed"
    | "config_differs";
  /** A person has to do something. false: the service copes by itself */
  needs_action: boolean;
  /** What is wrong, in one sentence */
  title: string;
  /** What to do, for people */
  advice: string;
  /** `advice` in typed pieces. Absent: it is only text */
  advice_pieces?: AdvicePiece[];
  /** The requests that carry out `advice`. They are alternatives: send one, and poll again. Reads, new items and changes of definitions are not listed */
  advised_requests: AdvisedRequest[];
  /** The step that `advice` describes. `correct`: fix the cause and retry, or replace the item. `retry_pack`: only one retry of the whole pack is safe. `judge`: apply the corrected definition to the stored responses. `look_only`: let Sluice search. `search`: check at the API whether the call has taken effect, before any retry. `none`: send nothing. Later releases may add steps */
  step?:
    | "retry"
    | "correct"
    | "fresh_key"
    | "replace"
    | "resubmit"
    | "retry_pack"
    | "judge"
    | "look_only"
    | "search"
    | "poll_again"
    | "dismiss"
    | "see_replacement"
    | "correction_unsent"
    | "none";
  /**
   * Since when; null: unknown
   * @format date-time
   */
  since: string | null;
  /**
   * When it ends by itself; null: it does not
   * @format date-time
   */
  until: string | null;
  /**
   * How many jobs it concerns; null: unknown
   * @min 0
   */
  jobs: number | null;
  /** The tenant whose jobs or calls it is about; null: no single tenant */
  tenant: string | null;
  /** The upstream that it is about; null: none */
  upstream: string | null;
  /** The queue that it is about; null: none */
  queue: string | null;
  /** The rate limit that it is about; null: none */
  limit: string | null;
  /** The partition that it is about; null: all of them */
  partition_key: string | null;
  /**
   * An example, of `tenant` or else of your tenant; null: there is none
   * @format uuid
   */
  job_id: string | null;
  /** The request that fixes it; null: no single request does */
  fix: {
    /** For a button */
    label: string;
    /** HTTP method */
    method: "POST";
    /** Path in this API */
    path: string;
    /** Headers to send, such as `Sluice-Tenant` */
    headers?: Partial<Record<string, string>>;
    /** Body to send */
    body: Partial<Record<string, unknown>>;
  } | null;
  /** What a user interface should offer; null: the cure lies outside this API, or none is needed */
  cure: {
    /** `request`: send `fix`. `account_credentials`: change the credentials of the account `partition_key`. `accounts`: change the credentials of several accounts of `upstream`. `upstream_settings`: change the definition of `upstream`. `limit_settings`: change or resume `limit`. `held_jobs`: decide on the held jobs. `suspects`: decide on the suspect successes of `upstream`. `workers`: look at the workers */
    action:
      | "request"
      | "account_credentials"
      | "accounts"
      | "upstream_settings"
      | "limit_settings"
      | "held_jobs"
      | "suspects"
      | "workers";
    /** For a button */
    label: string;
    /** Like `advice` of the problem, but it names no request */
    advice: string;
  } | null;
}

/** The rate at which calls are spread */
export interface Pace {
  /** null: of the whole upstream, or of the jobs without a key */
  partition_key: string | null;
  /** Calls that may start in a second, in all replicas together */
  per_second: number;
  /** Calls that may be in flight, if the API limits them. The calls are then not spread, and `per_second` is their measured rate */
  max_in_flight: number | null;
  /**
   * Since when calls are spread
   * @format date-time
   */
  since: string;
  /** HTTP status of the refusal that last lowered the pace; null: `"pace": "even"` has set it */
  status: number | null;
}

/** Definitions for a well-known API */
export interface Preset {
  /** Its name in `sluice presets` */
  name: string;
  /** The name of the API */
  title: string;
  /** The limits, in a few words */
  quota: string;
  /** What a user must know or change */
  caveats: string[];
  /** What the sources do not confirm */
  unconfirmed: string[];
  /** Where the figures come from */
  sources: string[];
  /** A configuration file. Its headers name their secrets as `${NAME}` */
  definitions: {
    /** By name. The first one takes the ordinary calls */
    upstreams: Partial<Record<string, Partial<Record<string, unknown>>>>;
    /** By name */
    rate_limits: Partial<Record<string, Partial<Record<string, unknown>>>>;
  };
}

/** What was refused or went wrong (RFC 9457) */
export interface Problem {
  /** URI that names the kind of problem */
  type: string;
  /** The kind of problem, in words */
  title: string;
  /** HTTP status of the response */
  status: number;
  /** What happened, with which value, and what is allowed */
  detail: string;
  /** Stable, for programs */
  code: string;
  /** The errors in the request, at most 100 */
  errors: ItemError[];
  /** Names this request in the log */
  request_id: string;
  /** With a 409: the state of the job or batch that prevents the action. With `upstream_unavailable`: `stopped`, `paused` or `unreachable` */
  state?: string;
  /** The newest rejected item with the key that was asked for. Absent if there is none, or a job has the key */
  rejection?: {
    /**
     * The batch that has rejected the item
     * @format uuid
     */
    batch_id: string;
    /** Position of the item in that batch, from 0 */
    index: number;
    /** Its errors in one line, for people */
    message: string;
    /** Its errors, as in its verdict */
    errors: ItemError[];
  };
  /** Only for live calls: `code` and `detail` again, where the SDKs of other APIs look for them */
  error?: {
    /** As `code` */
    code: string;
    /** As `detail` */
    message: string;
  };
}

/** A queue as it is stored */
export interface Queue {
  /**
   * 1 to 63 characters: lower case letters, digits, dot, underscore, hyphen; starts with a letter or digit
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  name: string;
  /**
   * true: its jobs wait. If the field is omitted, a pause stays
   * @default false
   */
  paused: boolean;
  /**
   * `fifo`: for each upstream and account, one call at a time, in order. A held job blocks later ones
   * @default "none"
   */
  ordering: "none" | "fifo";
  /**
   * Worker slots of each process that only this queue may use
   * @min 0
   * @max 10000
   * @default 0
   */
  reserved_slots: number;
  /**
   * Its share of the unreserved slots and of a full rate limit, relative to other busy queues
   * @exclusiveMin 0
   * @max 1000
   * @default 1
   */
  weight: number;
  /** A config file that has a `revision` overwrites it only with a higher one */
  revision: number;
  /**
   * When it was last changed
   * @format date-time
   */
  updated_at: string;
  /** Who has paused it, and why; null: it is not paused, or unknown */
  pause: Pause | null;
  /** For people: how this change can do harm, and the cure. Only in the response to a PUT, PATCH, pause or resume */
  warnings?: string[];
}

/** A named group of jobs */
export interface QueueDefinitionInput {
  /** true: its jobs wait. If the field is omitted, a pause stays */
  paused?: boolean;
  /**
   * `fifo`: for each upstream and account, one call at a time, in order. A held job blocks later ones
   * @default "none"
   */
  ordering?: "none" | "fifo";
  /**
   * Worker slots of each process that only this queue may use
   * @min 0
   * @max 10000
   * @default 0
   */
  reserved_slots?: number;
  /**
   * Its share of the unreserved slots and of a full rate limit, relative to other busy queues
   * @exclusiveMin 0
   * @max 1000
   * @default 1
   */
  weight?: number;
}

/** The members to change. null restores a default */
export interface QueuePatchInput {
  /** true: its jobs wait. If the field is omitted, a pause stays */
  paused?: boolean | null;
  /** `fifo`: for each upstream and account, one call at a time, in order. A held job blocks later ones */
  ordering?: "none" | "fifo" | null;
  /**
   * Worker slots of each process that only this queue may use
   * @min 0
   * @max 10000
   */
  reserved_slots?: number | null;
  /**
   * Its share of the unreserved slots and of a full rate limit, relative to other busy queues
   * @exclusiveMin 0
   * @max 1000
   */
  weight?: number | null;
}

/** A rate limit as it is stored */
export interface RateLimit {
  /**
   * 1 to 63 characters: lower case letters, digits, dot, underscore, hyphen; starts with a letter or digit
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  name: string;
  /**
   * Calls allowed in each period; 0 pauses; null: any number
   * @min 0
   * @max 2147483647
   */
  limit: number | null;
  /**
   * Period in seconds. Left out while it is 1, and `limit` is null
   * @min 1
   * @max 2678400
   */
  per?: number;
  /**
   * How calls are counted. docs/reference/limits.md#choose-the-algorithm compares the algorithms
   * @default "sliding_window"
   */
  algorithm:
    | "sliding_window"
    | "fixed_window"
    | "token_bucket"
    | "calendar_window";
  /**
   * For `token_bucket`: the most calls at once; 0: the calls of one second, rounded up
   * @min 0
   * @max 2147483647
   * @default 0
   */
  burst: number;
  /** For `calendar_window`, in place of `per`: the length of a window */
  calendar?: "hour" | "day" | "month";
  /** For `calendar_window`: the IANA time zone in which a window begins. Default: UTC */
  timezone?: string;
  /**
   * Safety margin for varying network delay between sending and arrival, in milliseconds. A calendar_window starts no call so near to an edge
   * @min 0
   * @max 10000
   * @default 25
   */
  slack_ms: number;
  /**
   * The most calls that may be open at the same time, in all replicas together; null: any number
   * @min 1
   * @max 1000000
   * @default null
   */
  max_in_flight: number | null;
  /**
   * The share of `limit`, `burst` and `max_in_flight` that jobs leave to live calls
   * @min 0
   * @exclusiveMax 1
   * @default 0
   */
  live_reserve: number;
  /**
   * Estimates the cost of items that name none for this limit; null: their `cost` applies
   * @default null
   */
  cost_from: {
    /**
     * The length of the body is divided by this
     * @min 0.001
     * @max 1000000
     */
    bytes_per_unit?: number;
    /**
     * Each base64 file in the body counts this much, instead of its length
     * @min 0
     * @max 2147483647
     */
    per_file?: number;
    /**
     * JSON pointers to numbers in the body, which are added
     * @maxItems 16
     * @minItems 1
     */
    add?: string[];
  } | null;
  /**
   * JSON pointers into the response. The sum of these members is what the call has cost, and corrects the window
   * @maxItems 16
   * @minItems 1
   * @default null
   */
  settle_from: string[] | null;
  /** A pack costs the sum of its jobs. Default: as much as its most expensive job, unless `cost_from` is set */
  per_item?: boolean;
  /** false: a call that the API has throttled as a whole gives its cost back to this limit. Default: true */
  counts_throttles?: boolean;
  /**
   * true: each partition key, or account, has its own quota
   * @default false
   */
  by_partition: boolean;
  /**
   * `fleet`: all replicas share the limit. `process`: each process keeps a token bucket of its own
   * @default "fleet"
   */
  scope: "fleet" | "process";
  /**
   * true: one 429 pauses all calls under this limit
   * @default false
   */
  shares_cooldown: boolean;
  /**
   * The upstreams whose calls count against this limit
   * @default []
   */
  upstreams: string[];
  /**
   * The queues whose calls count. Name an upstream or a queue
   * @default []
   */
  queues: string[];
  /** A config file that has a `revision` overwrites it only with a higher one */
  revision: number;
  /**
   * When it was last changed
   * @format date-time
   */
  updated_at: string;
  /** For people: how this change can do harm, and the cure. Only in the response to a PUT, PATCH, pause or resume */
  warnings?: string[];
}

/** How many starts per period, over which upstreams and queues */
export interface RateLimitDefinitionInput {
  /**
   * Calls allowed in each period; 0 pauses; null: any number
   * @min 0
   * @max 2147483647
   */
  limit: number | null;
  /**
   * Period in seconds. Required for a new limit that is not null. If it is omitted later, the stored value stays
   * @min 1
   * @max 2678400
   */
  per?: number;
  /**
   * How calls are counted. docs/reference/limits.md#choose-the-algorithm compares the algorithms
   * @default "sliding_window"
   */
  algorithm?:
    | "sliding_window"
    | "fixed_window"
    | "token_bucket"
    | "calendar_window";
  /**
   * For `token_bucket`: the most calls at once; 0: the calls of one second, rounded up
   * @min 0
   * @max 2147483647
   * @default 0
   */
  burst?: number;
  /** For `calendar_window`, in place of `per`: the length of a window */
  calendar?: "hour" | "day" | "month";
  /** For `calendar_window`: the IANA time zone in which a window begins. Default: UTC */
  timezone?: string;
  /**
   * Safety margin for varying network delay between sending and arrival, in milliseconds. A calendar_window starts no call so near to an edge
   * @min 0
   * @max 10000
   * @default 25
   */
  slack_ms?: number;
  /**
   * The most calls that may be open at the same time, in all replicas together; null: any number
   * @min 1
   * @max 1000000
   * @default null
   */
  max_in_flight?: number | null;
  /**
   * The share of `limit`, `burst` and `max_in_flight` that jobs leave to live calls
   * @min 0
   * @exclusiveMax 1
   * @default 0
   */
  live_reserve?: number;
  /**
   * Estimates the cost of items that name none for this limit; null: their `cost` applies
   * @default null
   */
  cost_from?: {
    /**
     * The length of the body is divided by this
     * @min 0.001
     * @max 1000000
     */
    bytes_per_unit?: number;
    /**
     * Each base64 file in the body counts this much, instead of its length
     * @min 0
     * @max 2147483647
     */
    per_file?: number;
    /**
     * JSON pointers to numbers in the body, which are added
     * @maxItems 16
     * @minItems 1
     */
    add?: string[];
  } | null;
  /**
   * JSON pointers into the response. The sum of these members is what the call has cost, and corrects the window
   * @maxItems 16
   * @minItems 1
   * @default null
   */
  settle_from?: string[] | null;
  /** A pack costs the sum of its jobs. Default: as much as its most expensive job, unless `cost_from` is set */
  per_item?: boolean;
  /** false: a call that the API has throttled as a whole gives its cost back to this limit. Default: true */
  counts_throttles?: boolean;
  /**
   * true: each partition key, or account, has its own quota
   * @default false
   */
  by_partition?: boolean;
  /**
   * `fleet`: all replicas share the limit. `process`: each process keeps a token bucket of its own
   * @default "fleet"
   */
  scope?: "fleet" | "process";
  /**
   * true: one 429 pauses all calls under this limit
   * @default false
   */
  shares_cooldown?: boolean;
  /**
   * The upstreams whose calls count against this limit
   * @default []
   */
  upstreams?: string[];
  /**
   * The queues whose calls count. Name an upstream or a queue
   * @default []
   */
  queues?: string[];
}

/** The members to change. null restores a default, but a `limit` of null sets no limit on starts */
export interface RateLimitPatchInput {
  /**
   * Calls allowed in each period; 0 pauses; null: any number
   * @min 0
   * @max 2147483647
   */
  limit?: number | null;
  /**
   * Period in seconds. Required for a new limit that is not null. If it is omitted later, the stored value stays
   * @min 1
   * @max 2678400
   */
  per?: number | null;
  /** How calls are counted. docs/reference/limits.md#choose-the-algorithm compares the algorithms */
  algorithm?:
    | "sliding_window"
    | "fixed_window"
    | "token_bucket"
    | "calendar_window"
    | null;
  /**
   * For `token_bucket`: the most calls at once; 0: the calls of one second, rounded up
   * @min 0
   * @max 2147483647
   */
  burst?: number | null;
  /** For `calendar_window`, in place of `per`: the length of a window */
  calendar?: "hour" | "day" | "month" | null;
  /** For `calendar_window`: the IANA time zone in which a window begins. Default: UTC */
  timezone?: string | null;
  /**
   * Safety margin for varying network delay between sending and arrival, in milliseconds. A calendar_window starts no call so near to an edge
   * @min 0
   * @max 10000
   */
  slack_ms?: number | null;
  /**
   * The most calls that may be open at the same time, in all replicas together; null: any number
   * @min 1
   * @max 1000000
   */
  max_in_flight?: number | null;
  /**
   * The share of `limit`, `burst` and `max_in_flight` that jobs leave to live calls
   * @min 0
   * @exclusiveMax 1
   */
  live_reserve?: number | null;
  /** Estimates the cost of items that name none for this limit; null: their `cost` applies */
  cost_from?: {
    /**
     * The length of the body is divided by this
     * @min 0.001
     * @max 1000000
     */
    bytes_per_unit?: number | null;
    /**
     * Each base64 file in the body counts this much, instead of its length
     * @min 0
     * @max 2147483647
     */
    per_file?: number | null;
    /**
     * JSON pointers to numbers in the body, which are added
     * @maxItems 16
     * @minItems 1
     */
    add?: string[] | null;
  } | null;
  /**
   * JSON pointers into the response. The sum of these members is what the call has cost, and corrects the window
   * @maxItems 16
   * @minItems 1
   */
  settle_from?: string[] | null;
  /** A pack costs the sum of its jobs. Default: as much as its most expensive job, unless `cost_from` is set */
  per_item?: boolean | null;
  /** false: a call that the API has throttled as a whole gives its cost back to this limit. Default: true */
  counts_throttles?: boolean | null;
  /** true: each partition key, or account, has its own quota */
  by_partition?: boolean | null;
  /** `fleet`: all replicas share the limit. `process`: each process keeps a token bucket of its own */
  scope?: "fleet" | "process" | null;
  /** true: one 429 pauses all calls under this limit */
  shares_cooldown?: boolean | null;
  /** The upstreams whose calls count against this limit */
  upstreams?: string[] | null;
  /** The queues whose calls count. Name an upstream or a queue */
  queues?: string[] | null;
}

/** Live state of a rate limit, or of one of its partitions */
export interface RateWindow {
  /** Name of the rate limit */
  limit: string;
  /** A label for counting quota, such as an account; null: none */
  partition_key: string | null;
  /** exhausted: no room now; cooling: it, or every upstream it covers, is closed until a time; probing: the rate is coming back after that; paused: by an operator, or limit 0 */
  state: "open" | "exhausted" | "cooling" | "probing" | "paused";
  /** The state of an upstream, a limit or a batch, with its cause. All routes compute it by one rule */
  condition: Condition;
  /** How starts are counted. docs/reference/limits.md#choose-the-algorithm compares the algorithms */
  algorithm:
    | "sliding_window"
    | "fixed_window"
    | "token_bucket"
    | "calendar_window";
  /** The limit, or the size of the bucket; null: no start limit */
  capacity: number | null;
  /** Seconds */
  per: number;
  /** Cost that counts now */
  used: number;
  /** Cost that would be admitted now */
  remaining: number | null;
  /**
   * Start of the current fixed window
   * @format date-time
   */
  window_started_at: string | null;
  /**
   * When room next grows; null while nothing is used
   * @format date-time
   */
  resets_at: string | null;
  /** Leased calls of the jobs it covers */
  in_flight: number;
  /**
   * Until when it is closed; null: it is not
   * @format date-time
   */
  cooldown_until: string | null;
  /** Why it is closed; null: it is not */
  cooldown: {
    /**
     * Until when
     * @format date-time
     */
    until: string;
    /** Why the cooldown began */
    reason: string;
    /** HTTP status of the response that caused it; null: none did */
    status: number | null;
    /** The Retry-After that was seen */
    header: string | null;
    /**
     * The job whose response caused the cooldown; null: none, or it belongs to another tenant
     * @format uuid
     */
    job_id: string | null;
    /**
     * When it happened
     * @format date-time
     */
    at: string;
  } | null;
  /** Jobs that are due under it */
  waiting_jobs: number;
  /** How soon a counted call must leave, in milliseconds */
  permit_ms: number;
  /** Who has paused it, and why; null: it is not paused, or unknown */
  pause: Pause | null;
  /** The last period, step by step. Present only when you read a single window of a `sliding_window` */
  history?: {
    /**
     * When the first step began
     * @format date-time
     */
    from: string;
    /** Length of a step */
    step_ms: number;
    /** Cost that was admitted in each of the 100 steps of one period */
    starts: number[];
  } | null;
  /** For people: how this change can do harm, and the cure. Only in the response to a PUT, PATCH, pause or resume */
  warnings?: string[];
}

/** The most starts in any period, from the send times on record */
export interface RateWindowAudit {
  /** Name of the rate limit */
  limit: string;
  /** A label for counting quota, such as an account; null: none */
  partition_key: string | null;
  /** Seconds */
  per: number;
  /** Largest cost of starts in any interval of one period; their number where each costs 1 */
  max_starts: number;
  /**
   * Start of the fullest interval; null: nothing was started
   * @format date-time
   */
  at: string | null;
  /** Most that the algorithm allows in any interval of one period, wherever it lies */
  bound: number | null;
  /**
   * Start of the audited time range
   * @format date-time
   */
  since: string;
}

/** What was sent under a limit, period by period */
export interface RateWindowPeriods {
  /** Name of the rate limit */
  limit: string;
  /** The key of the window; null: none */
  partition_key: string | null;
  /** The period in seconds */
  per: number;
  /** The period of a calendar window */
  calendar: "hour" | "day" | "month" | null;
  /**
   * The `limit` of the definition or of the account; null: none
   * @min 0
   */
  quota: number | null;
  /**
   * The most that one period may have: `quota`, and for a token bucket also its burst. null: there is no limit, or one for each process
   * @min 0
   */
  bound: number | null;
  /** Oldest first. A change of the limit splits its period in two */
  periods: {
    /**
     * Its beginning
     * @format date-time
     */
    from: string;
    /**
     * Its end, which may be in the future
     * @format date-time
     */
    to: string;
    /**
     * The cost of the calls that were sent in it. Calls in flight are not included
     * @min 0
     */
    starts: number;
    /**
     * By how much responses reported a higher cost than the estimate in `starts`
     * @min 0
     */
    underestimated: number;
    /** Its calls were admitted before the last change, so `bound` does not apply */
    before_change: boolean;
    /**
     * Its calls that the upstream throttled
     * @min 0
     */
    throttles: number;
    /** A throttle asked for a wait that reaches into it */
    cooling: boolean;
  }[];
  /** The service made too many calls to read them all, so earlier ones are left out */
  shortened: boolean;
  /** The lowest pace in force on an upstream of the limit; null: none */
  pace: {
    /** The upstream that has it */
    upstream: string;
    /** Calls per second */
    per_second: number;
    /**
     * Since when calls are spread
     * @format date-time
     */
    since: string;
  } | null;
}

/** The outcome for an idempotency key; kept as long as the key */
export interface Receipt {
  /** The key that identifies the call */
  idempotency_key: string;
  /**
   * Id of the job
   * @format uuid
   */
  job_id: string;
  /** Of the job, also while it is unfinished */
  state:
    | "scheduled"
    | "ready"
    | "running"
    | "succeeded"
    | "failed"
    | "held"
    | "cancelled"
    | "expired";
  /** Why it failed or is held */
  reason: string | null;
  /** Absent if the job was not replaced */
  last_replacement?: Replacement;
  /** How many calls were made */
  attempts: number;
  /** Status of the response that ended the job, or the status that the receiver reported */
  status: number | null;
  /** First 64 KiB of that answer */
  excerpt: string | null;
  /** The answer had more than the excerpt */
  truncated: boolean;
  /** SHA-256 of the response bytes that were read, in hex */
  sha256: string | null;
  /** The source of the outcome: the upstream's answer, a receipt from the receiver, or the response to a lookup */
  evidence: "response" | "receipt" | "reconciled" | null;
  /** What the receiver said with its evidence */
  note: string | null;
  /**
   * First call that may have had an effect
   * @format date-time
   */
  first_sent_at: string | null;
  /**
   * When it ended; null: it has not
   * @format date-time
   */
  ended_at: string | null;
  /**
   * When the key is forgotten, unless its batch is renewed before; null: the job has not ended
   * @format date-time
   */
  expires_at: string | null;
}

/** Which dead letters to retry: either `filter` or `job_ids` */
export interface RedriveInput extends DismissDeadLettersInput {
  /** Let the upstream's `lookups` decide: a found record ends the job, a proven absence sends its call, and any other result holds it. Takes only jobs in doubt that get a lookup */
  look_only?: boolean;
  /**
   * Send a new idempotency key with each; jobs with a call whose outcome is unknown are skipped
   * @default false
   */
  fresh_key?: boolean;
}

/** Result of a redrive */
export interface Redriven {
  /** Jobs that run again; a dry run only counts them */
  redriven: number;
  /** Selected, but left as they are. Retry one of them by itself to see why */
  skipped: number;
  /** How many of the skipped jobs a later job of their ordering key has overtaken. Left out if there is none */
  overtaken?: number;
  /** How many of the skipped jobs are in doubt, so that a retry could apply their calls twice. Left out if there is none, or if the request names them by `job_ids`, `pack_id`, `"state": "held"` or `"in_doubt": true` */
  in_doubt?: number;
  /** For people: what to do about `in_doubt`, and why jobs were skipped */
  warnings?: string[];
  /** The jobs that run again, by their state before the retry. States without a job are left out */
  by_state: {
    /** Jobs that were failed */
    failed?: number;
    /** Jobs that were held */
    held?: number;
    /** Jobs that were cancelled */
    cancelled?: number;
    /** Jobs that were expired */
    expired?: number;
  };
}

/** Items that were not accepted for the same reason */
export interface RefusedGroup {
  /** The verdict of the items */
  verdict: "rejected" | "conflict";
  /** The code of their first error, such as `invalid_key` */
  code: string;
  /** Where that error is, as a JSON pointer into the item. Empty: the whole item */
  field: string;
  /** The message of that error for the item `index` */
  message: string;
  /** Number of items with this error */
  items: number;
  /** The position of the first of them, as an example */
  index: number;
  /** The key of that item; null: it has no valid key */
  idempotency_key: string | null;
  /** The label of that item; null: none */
  label: string | null;
  /** What to do, for people */
  advice: string;
  /** `advice` in typed pieces. Absent: it is only text */
  advice_pieces?: AdvicePiece[];
  /** The requests that carry out `advice`. They are alternatives: send one, and poll again. Reads, new items and changes of definitions are not listed */
  advised_requests: AdvisedRequest[];
}

/** The last job in a chain of replacements (`replaces`) */
export interface Replacement {
  /**
   * Id of the job
   * @format uuid
   */
  job_id: string;
  /** Its key; null: the job and its receipt are deleted */
  idempotency_key: string | null;
  /** Its current state; null: the job and its receipt are deleted */
  state:
    | "scheduled"
    | "ready"
    | "running"
    | "succeeded"
    | "failed"
    | "held"
    | "cancelled"
    | "expired"
    | null;
}

/** A job has ended, or is held */
export interface Result {
  /** The key that identifies the call */
  idempotency_key: string;
  /**
   * Id of the job; for a row of a table, its last replacement
   * @format uuid
   */
  job_id: string;
  /** State of the job */
  state: "succeeded" | "failed" | "cancelled" | "expired" | "held";
  /** The reason for the state; null: none */
  reason: string | null;
  /** HTTP status of the response that ended the job, or of the last call of a held job; null: there is none */
  status: number | null;
  /** Why it is no success: the upstream's own message, what went wrong with the last call, or what else has ended or held the job; null: nothing is known */
  message: string | null;
  /** The job has succeeded, but its response looks like an error; else null */
  suspect: Suspect | null;
  /** The body has all that the upstream sent */
  complete: boolean;
  /** Selected headers of the response, by name in lower case */
  headers: Partial<Record<string, string>>;
  /** As given with the item; null: none was */
  metadata: Record<string, unknown> | null;
  /** The JSON value of the response, or its text; null: nothing is stored, or the response to its pack has no element for the job. Absent if there is `body_base64` */
  body?: unknown;
  /** The body in base64, if it is not text */
  body_base64?: string;
  /** Pass it as `cursor` to continue after this result */
  cursor: string;
  /**
   * When the job got this result
   * @format date-time
   */
  at: string;
  /**
   * The batch that created the job
   * @format uuid
   */
  batch_id: string;
  /** The upstream of the job */
  upstream: string;
  /** The queue of the job */
  queue: string;
  /** A label for counting quota, such as an account; null: none */
  partition_key: string | null;
  /** The record that the call changes; null: none */
  ordering_key: string | null;
  /** A finished call of the job, or of a job that it replaces, may have taken effect, and nothing has decided it. A cancel, an expiry or a dismissal does not end the doubt */
  in_doubt: boolean;
  /** The source of the outcome. `response`: the upstream's answer to the call, a success or one that failed the job at once; `receipt`: a receipt from the receiver; `reconciled`: the response to a lookup. null: it has not ended, or no answer decided it (a budget was spent, it was cancelled, it expired, its cost fits no limit) */
  evidence: "response" | "receipt" | "reconciled" | null;
  /**
   * When the request and the answers of the job were erased; null: they were not
   * @format date-time
   */
  erased_at: string | null;
}

/** A page of the feed of results */
export interface ResultPage {
  /** The results of this page, oldest first */
  items: Result[];
  /** Pass it as `cursor` for the next page, also after an empty one */
  next_cursor: string;
  /** For people: a filter names an upstream or a queue that does not exist. Absent if there are none */
  warnings?: string[];
}

/** Which calls wrote a result table. The client makes and compares the digests */
export interface RunRecord extends RunRecordInput {}

/** Which calls wrote a result table. The client makes and compares the digests */
export interface RunRecordInput {
  /**
   * Digest of the origin or upstream, and the account
   * @pattern ^[0-9a-f]{12}$
   */
  destination: string;
  /**
   * Digest of the method and the path template
   * @pattern ^[0-9a-f]{12}$
   */
  operation: string;
  /**
   * Digest of the name of the output
   * @pattern ^[0-9a-f]{12}$
   */
  name: string;
  /**
   * Digests of the column names of the output
   * @maxItems 200
   */
  header: string[];
  /**
   * The column in which the run wrote its states
   * @pattern ^[0-9a-f]{12}$
   */
  state: string;
  /**
   * The columns that have values from its answers
   * @maxItems 200
   */
  added: string[];
}

/** Statistics of the service across all tenants */
export interface Stats {
  /**
   * When the jobs were counted, on the clock of the database
   * @format date-time
   */
  at: string;
  /** Jobs that are kept, by state */
  jobs: {
    /**
     * Waits for its `run_at`, or for its next attempt
     * @min 0
     */
    scheduled: number;
    /**
     * May run as soon as windows and slots allow
     * @min 0
     */
    ready: number;
    /**
     * A worker has it
     * @min 0
     */
    running: number;
    /**
     * Done
     * @min 0
     */
    succeeded: number;
    /**
     * Ended without success
     * @min 0
     */
    failed: number;
    /**
     * A person has to decide
     * @min 0
     */
    held: number;
    /**
     * Cancelled by a person
     * @min 0
     */
    cancelled: number;
    /**
     * `expires_at` passed before a start
     * @min 0
     */
    expired: number;
  };
  /** There are so many ended jobs that `succeeded` is an estimate */
  succeeded_is_estimate: boolean;
  /** What has happened lately */
  rates: {
    /** Length of the measured period, which ends now */
    seconds: number;
    /**
     * Calls that were started in that time and have ended
     * @min 0
     */
    attempts_per_second: number;
    /**
     * Jobs that have ended
     * @min 0
     */
    ended_per_second: number;
    /** Those calls by outcome */
    attempts: {
      /**
       * Successful calls
       * @min 0
       */
      success: number;
      /**
       * Answers that end the job
       * @min 0
       */
      rejected: number;
      /**
       * Answers 429, and 503 with a Retry-After
       * @min 0
       */
      throttled: number;
      /**
       * Answers that are retried
       * @min 0
       */
      error: number;
      /**
       * Calls that timed out
       * @min 0
       */
      timeout: number;
      /**
       * Nothing left the worker
       * @min 0
       */
      not_sent: number;
      /**
       * Calls that were sent and never answered
       * @min 0
       */
      unknown: number;
    };
    /** Those jobs by state */
    ended: {
      /**
       * Done
       * @min 0
       */
      succeeded: number;
      /**
       * Ended without success
       * @min 0
       */
      failed: number;
      /**
       * Cancelled by a person
       * @min 0
       */
      cancelled: number;
      /**
       * `expires_at` passed before a start
       * @min 0
       */
      expired: number;
    };
  };
  /**
   * Age of the oldest job that could run now; null: none could
   * @min 0
   */
  oldest_eligible_age_seconds: number | null;
  /** Queues in which jobs are ready */
  queues: {
    /** Its name */
    queue: string;
    /**
     * Jobs that are due in it
     * @min 0
     */
    ready: number;
    /**
     * Age of the oldest job that could run now
     * @min 0
     */
    oldest_eligible_age_seconds: number | null;
    /**
     * Age of the oldest job that a window, a pace or a cooldown keeps waiting
     * @min 0
     */
    oldest_throttled_age_seconds: number | null;
  }[];
  /** The fleet */
  workers: {
    /**
     * Processes with a valid lease
     * @min 0
     */
    live: number;
    /**
     * Their worker slots
     * @min 0
     */
    slots: number;
    /**
     * Jobs that run
     * @min 0
     */
    running: number;
  };
}

/** One line of the answer */
export type StreamAnswer =
  | {
      /** Position in the batch, from 0 */
      index: number;
      /** null: none, or not a legal one */
      idempotency_key: string | null;
      /** `derived`: the service made the key from the request */
      key_source?: "given" | "derived";
      /** `accepted`: durable, will run. `duplicate`: the key was already used for the same request. `conflict`: the key was already used for a different request. `rejected`: see `errors` */
      verdict: "accepted" | "duplicate" | "conflict" | "rejected";
      /**
       * Id of the new job, or of the existing job with this key
       * @format uuid
       */
      job_id?: string;
      /** State of that job when this was answered */
      job_state?:
        | "scheduled"
        | "ready"
        | "running"
        | "succeeded"
        | "failed"
        | "held"
        | "cancelled"
        | "expired";
      /** The existing job ended as failed, cancelled or expired; it does not run again by itself. Absent if it is overtaken, superseded or replaced */
      needs_retry?: true;
      /** With `needs_retry`: a call of that job may have taken effect, so a retry can repeat it */
      in_doubt?: true;
      /** With `needs_retry`: a person has dismissed that job */
      dismissed?: true;
      /** The fields in which a duplicate differed from its job, which keeps its own values. Absent if there are none, or if the job had ended */
      ignored?: (
        | "partition_key"
        | "run_at"
        | "expires_at"
        | "priority"
        | "queue"
        | "ordering_key"
      )[];
      /** The errors; empty or absent if there are none */
      errors?: StreamAnswerErrorsItem[];
      /** The line was stored before; this is its first verdict again */
      replayed?: true;
      /** Never sent. A stream has it in `Sluice-Batch-Id` */
      batch_id?: unknown;
    }
  | {
      /** The last line of a stream that is complete */
      summary: BatchProgress;
      /** For people: a duplicate may need its own call, as after a change of `base_url`; an accepted item may apply a call twice, as after its key has expired; or an upstream or account overrides a header of an item. Absent if there are none */
      warnings?: string[];
      /** Never sent. A stream has it in `Sluice-Batch-Id` */
      batch_id?: unknown;
    }
  | {
      /** The last line of a stream that failed; send the stream again to resume it */
      error: Problem;
      /** Never sent. A stream has it in `Sluice-Batch-Id` */
      batch_id?: unknown;
    };

/** The errors; empty or absent if there are none */
export interface StreamAnswerErrorsItem {
  /** JSON pointer (RFC 6901) into the request; absent if the error concerns the whole request */
  pointer?: string;
  /** Stable, for programs */
  code: string;
  /** For people */
  message: string;
}

/** One item per line, each at most 16 MiB, any number of them; blank lines are ignored */
export interface StreamLineInput {
  /** Identifies the call within the tenant: 1 to 255 Unicode code points, no control characters, no lone surrogates, no white space at the ends; compared code point by code point. Required unless the batch has `derive_keys` */
  idempotency_key?: string | null;
  /**
   * What people call the item, such as `row 17: ada@example.com`: at most 200 Unicode code points, no U+0000, no lone surrogates. It is shown with the item and its job. It is not sent, and does not count when items, batches or lines are compared
   * @maxLength 200
   */
  label?: string | null;
  /** A JSON object of up to 2048 bytes, which comes back with the job, its answer and its results. It is not sent, and does not count when items are compared */
  metadata?: Partial<Record<string, unknown>> | null;
  /**
   * The upstream to call; required here or in `defaults`
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  upstream?: string;
  /** The HTTP method. Default: POST */
  method?: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /**
   * Starts with `/`, may carry a query; appended to the base URL of the upstream. Required here or in `defaults`
   * @maxLength 8192
   */
  path?: string;
  /** Headers of the call. They are not merged with `defaults.headers`, and the item is rejected if it omits one of those. Not allowed: connection headers, `host`, `content-length`, `Sluice-*` and the upstream's idempotency header */
  headers?: Partial<Record<string, string>>;
  /** Any JSON. It is sent as it was written, without the white space between tokens. If the `content-type` of the item or its upstream is `application/x-www-form-urlencoded` or `multipart/form-data`, it is sent as such a form. Under another type than JSON or a form, a string is rejected: use `body_text`. No body and `null` differ */
  body?: unknown;
  /** Instead of `body`: sent byte for byte as UTF-8, with the `content-type` of `headers` */
  body_text?: string;
  /** Instead of `body`: bytes in base64, sent with the `content-type` of `headers` */
  body_base64?: string;
  /**
   * The queue in which the job waits. Default: the queue of the batch
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  queue?: string;
  /** The account of the call. It selects the stored host and credentials, and limits with `by_partition` count it apart. 1 to 255 Unicode code points; no control characters, no lone surrogates, no white space at the ends */
  partition_key?: string | null;
  /** The record that the call changes. Jobs with the same upstream, partition key and ordering key run one at a time, in order of acceptance. Not allowed in a fifo queue. With a `run_at` in the future, it needs `supersede`. 1 to 255 Unicode code points; no control characters, no lone surrogates, no white space at the ends */
  ordering_key?: string | null;
  /** true: the item carries the whole new value, so it is safe to repeat. It cancels the job directly before it, if that job waits and has `supersede` and the same queue, method, path and headers. The item starts at its own `run_at`, so it can move a scheduled call. Needs `ordering_key` and its own `idempotency_key`, and excludes `expires_at` */
  supersede?: boolean | null;
  /**
   * Higher first among the jobs of one queue, upstream and account. Not in a fifo queue. Default: 0
   * @min -32768
   * @max 32767
   */
  priority?: number;
  /**
   * The earliest start. A time in the past means now and does not move the job ahead of others
   * @format date-time
   */
  run_at?: string | null;
  /**
   * The latest start. A job that still waits then expires
   * @format date-time
   */
  expires_at?: string | null;
  /**
   * How many calls this one counts as, in each rate limit that covers it. Default: 1
   * @min 1
   * @max 2147483647
   */
  cost?: number;
  /** Cost for each rate limit, such as `{ "tokens": 1800 }`. Other limits use their own estimate (`cost_from`), or `cost` if they have none. Replaces all `costs` of `defaults` */
  costs?: Partial<Record<string, number>>;
  /**
   * The job fails after so many. Default: the upstream's
   * @min 1
   * @max 1000
   */
  max_attempts?: number | null;
  /**
   * Time limit for one call, in milliseconds. A timeout under a tenth of the upstream's never counts as an outage. Default: the upstream's
   * @min 1
   * @max 7200000
   */
  timeout_ms?: number | null;
  /**
   * Your own version of the body, 1 to 255 ASCII characters. Sent as `Sluice-Payload-Version`
   * @pattern ^[\x21-\x7e](?:[\x20-\x7e]{0,253}[\x21-\x7e])?$
   */
  payload_version?: string | null;
  /** The key of an earlier job that this item corrects. When the item is accepted, that job is cancelled or dismissed and is never sent again. If it runs, has succeeded or was replaced already, the item is rejected with `cannot_replace`. If the earlier call may have had its effect, the new job is `held`. 1 to 255 Unicode code points; no control characters, no lone surrogates, no white space at the ends */
  replaces?: string | null;
  /**
   * The id of an earlier job with this `idempotency_key`. The item is a duplicate of that job, even if the key is forgotten or the request differs. It never makes a job: without that job, it is rejected
   * @format uuid
   */
  duplicate_of?: string;
}

/** Why a success that no rule has decided looks like an error */
export interface Suspect {
  /** Where the response has the sign of an error, as a JSON pointer. Empty for an HTML page */
  pointer: string;
  /** What the response says there, or the title of the page */
  message: string;
}

/** Succeeded jobs whose responses look like the same error */
export interface SuspectGroup {
  /** The upstream that was called */
  upstream: string;
  /** HTTP status of the response to `job_id` */
  status: number;
  /** Where the response has the sign of an error, as a JSON pointer. Empty for an HTML page */
  pointer: string;
  /** What the response says there, or the title of the page */
  message: string;
  /** Number of jobs with such a response */
  jobs: number;
  /**
   * When the first of them ended
   * @format date-time
   */
  first_at: string;
  /**
   * When the last of them ended
   * @format date-time
   */
  last_at: string;
  /**
   * One of the jobs, as an example
   * @format uuid
   */
  job_id: string;
  /** The label of `job_id`. In the groups of a batch: the label of its item in this batch. null: none */
  label: string | null;
  /** A rule that would decide these responses. With `"then": "success"`, it declares them harmless */
  rule: {
    /** The method of the request, or a list of methods. A lookup, a poll and `probe_path` use GET */
    method?:
      | "GET"
      | "POST"
      | "PUT"
      | "PATCH"
      | "DELETE"
      | "HEAD"
      | "OPTIONS"
      | ("GET" | "POST" | "PUT" | "PATCH" | "DELETE" | "HEAD" | "OPTIONS")[];
    /** A status, a class such as `"5xx"`, or a list of them */
    status?: (number | string) | (number | string)[];
    /** Values by header name. `*` at the end of a value matches any remainder */
    header?: Partial<Record<string, string>>;
    /** Values by JSON pointer, in which a segment `*` matches any member or index. The pointer `""` is the whole body. `*` at the end of a text matches any remainder */
    body?: Partial<Record<string, ExpectedValue>>;
    /**
     * A text in the body, in the same letter case. The body need not be JSON
     * @minLength 1
     * @maxLength 1000
     */
    contains?: string;
    /** What a response that meets all conditions means. `unavailable`: the API is down, and has not handled the call. `follow`: the API has accepted the call, and does the work later */
    then:
      | "success"
      | "fail"
      | "retry"
      | "unavailable"
      | "throttle"
      | "stop"
      | "hold"
      | "follow";
    /** For `follow`: how to ask for the result. Without `status`, such a rule matches only a 2xx */
    follow?: Follow;
    /** For `throttle`, `retry` and `unavailable`: how long to wait, in seconds, or a JSON pointer to the wait in the response, in seconds or with a unit such as `5s` */
    retry_after?: number | string;
    /** As `retry_after`, but in milliseconds. If it gives a wait, `retry_after` is not used */
    retry_after_ms?: number | string;
    /**
     * For `stop`: the seconds until one job tries again. The wait then doubles. Default: wait for a person
     * @min 1
     * @max 900
     */
    probe_s?: number;
  };
  /** The next step, for people */
  advice: string;
  /** `advice` in typed pieces. Absent: it is only text */
  advice_pieces?: AdvicePiece[];
  /** The requests that carry out `advice`. They are alternatives: send one, and poll again. Reads, new items and changes of definitions are not listed */
  advised_requests: AdvisedRequest[];
  /** Where the rule belongs, as a JSON pointer into the upstream's definition: `/rules`, or the `rules` of a list in `packs` if the answers are elements. null: the definition has no such list now, or several; the answers are records that lookups have found; or a rule of the upstream could not read them, or they are empty streams of a model, as `message` says */
  rules_at: string | null;
}

/** An owner of batches, jobs, accounts and API keys */
export interface Tenant {
  /** Send it as `Sluice-Tenant` to act for this tenant */
  name: string;
}

/** More parameters of the token request, such as `audience` */
export type TokenParamsInput = Partial<Record<string, string>>;

/** A stored upstream with its cooldowns and paces */
export interface Upstream {
  /**
   * 1 to 63 characters: lower case letters, digits, dot, underscore, hyphen; starts with a letter or digit
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  name: string;
  /** An http or https URL, whose path can have a secret `${NAME}`. A job's path is appended and cannot leave it. A new value has at most 8192 characters */
  base_url: string;
  /**
   * Sent with every call. Stored and shown as written, so write credentials as `${NAME}`. Sluice reads that environment variable at the time of the call
   * @default {}
   */
  headers: Partial<Record<string, string>>;
  /**
   * Header that carries the key, as the API documents it; null: the API does not support idempotency keys
   * @default "Idempotency-Key"
   * @pattern ^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$
   */
  idempotency_header: string | null;
  /** `uuid`: the idempotency header has a UUID that is derived from the key, for an API that limits the form of keys. A change holds the unfinished jobs that were sent before */
  key_format?: "uuid" | null;
  /**
   * How long the API remembers a key, in seconds. Left out while it is the default, and there is no `idempotency_header`
   * @min 1
   * @max 315360000
   */
  key_ttl_s?: number;
  /**
   * Time limit for the whole call, including the body, in milliseconds
   * @min 1
   * @max 7200000
   * @default 15000
   */
  timeout_ms: number;
  /**
   * Longest time between two bytes of a response, in milliseconds; null: no limit but `timeout_ms`
   * @min 1
   * @max 7200000
   * @default null
   */
  idle_timeout_ms: number | null;
  /**
   * For live calls, `timeout_ms` limits the wait for the headers, and each silence unless `idle_timeout_ms` is set. A response may last for two hours
   * @default false
   */
  live_streams: boolean;
  /**
   * Time limit for connecting, including TLS, in milliseconds
   * @min 1
   * @max 900000
   * @default 5000
   */
  connect_timeout_ms: number;
  /**
   * How often, and after which waits, a call is made again
   * @default {"max_attempts":null,"base_ms":500,"cap_ms":30000,"max_throttles":null,"retry_after_cap_s":86400,"for_s":null}
   */
  retry: {
    /**
     * The most attempts of a job, including its first call; throttles do not count. The job then fails, unless you also state `for_s`. null: five attempts, and then further ones until `for_s` has passed
     * @min 1
     * @max 1000
     * @default null
     */
    max_attempts: number | null;
    /**
     * The longest wait before the first retry, in milliseconds. It doubles with each failure
     * @min 1
     * @max 86400000
     * @default 500
     */
    base_ms: number;
    /**
     * Where the backoff stops doubling, in milliseconds
     * @min 1
     * @max 86400000
     * @default 30000
     */
    cap_ms: number;
    /**
     * How many throttles, such as 429s, a job may get before it fails. null: 100, and then `for_s` begins. It does not end a job that is already failing, or whose throttle is a 503, while `for_s` lasts
     * @min 0
     * @max 1000000
     * @default null
     */
    max_throttles: number | null;
    /**
     * Upper limit for Retry-After, in seconds; longer waits are shortened to it
     * @min 1
     * @max 2678400
     * @default 86400
     */
    retry_after_cap_s: number;
    /**
     * For how many seconds after its first failed call a job is retried, even if its attempts are spent. null: a day, but 0 if `max_attempts` is a number, or if each retry could create a duplicate, as under `resend` without an idempotency header. It does not apply to an item with its own `max_attempts`
     * @min 0
     * @max 2592000
     * @default null
     */
    for_s: number | null;
  };
  /**
   * How long calls pause after a 429 or another throttle without Retry-After, in seconds; null: 0.25, doubled by each further throttle up to 60, plus up to 50 % at random
   * @min 0.1
   * @max 2678400
   * @default null
   */
  cooldown_s: number | null;
  /**
   * The statuses of a success; null: any 2xx
   * @default null
   */
  success_statuses: number[] | null;
  /**
   * Retried, even if that can double a POST without a key. null: 425, and a 408 or 5xx if that is safe
   * @default null
   */
  retry_statuses: number[] | null;
  /**
   * Rules that override the usual meaning of a status. The first rule that matches decides
   * @maxItems 50
   * @default []
   */
  rules: Rule[];
  /**
   * Bulk endpoints. Sluice joins waiting jobs for one of them into one call, and gives each job its own result
   * @maxItems 50
   */
  packs?: {
    /** The method of the bulk endpoint */
    method: "POST" | "PUT" | "PATCH" | "DELETE";
    /**
     * The job's whole path, without its query. `*` matches any text within one segment
     * @maxLength 200
     * @pattern ^/[^?#\s]*$
     */
    path: string;
    /**
     * Points to the array in `body`; `""` is the whole body. A job can share a call if the array has one element
     * @maxLength 512
     * @pattern ^(?:/(?:[^~/]|~[01])*)*$
     */
    items: string;
    /**
     * The most elements in one call
     * @min 1
     * @max 2048
     */
    max_items: number;
    /**
     * The longest body of a call with several elements
     * @min 1
     * @max 16777216
     * @default 1000000
     */
    max_bytes: number;
    /**
     * Points to the text or number that identifies an element. No call has the same value twice
     * @maxLength 512
     * @pattern ^(?:/(?:[^~/]|~[01])*)*$
     */
    key?: string;
    /** An item whose element has no value at `key` is an ordinary call. Default: it is rejected */
    without_key?: "alone";
    /**
     * An element does no harm if the API gets it twice, as with an upsert
     * @default false
     */
    repeatable: boolean;
    /**
     * The statuses at which `results` decides. Default: any 2xx
     * @maxItems 100
     * @minItems 1
     */
    statuses?: number[];
    /**
     * The lists in the response that have the results of the elements
     * @maxItems 10
     * @default []
     */
    results: {
      /**
       * Points to an array in the response. `""` is the whole body
       * @maxLength 512
       * @pattern ^(?:/(?:[^~/]|~[01])*)*$
       */
      list: string;
      /**
       * Points to the value in an element that repeats the job's `key`. A segment `*` matches any member or index
       * @maxLength 512
       * @pattern ^(?:/(?:[^~/]|~[01])*)*$
       */
      key?: string;
      /**
       * Points to the value in the job's element that `key` repeats. Default: the `key` of the entry
       * @maxLength 512
       * @pattern ^(?:/(?:[^~/]|~[01])*)*$
       */
      request_key?: string;
      /**
       * Points to the job's position in the request, from 0. Without `key` and `index`, an element has the position of its job
       * @maxLength 512
       * @pattern ^(?:/(?:[^~/]|~[01])*)*$
       */
      index?: string;
      /**
       * For a list by position: pointers to values that a result repeats from its job's element. If a result has another job's value, all jobs are in doubt
       * @maxItems 10
       * @minItems 1
       */
      echoes?: string[];
      /** What an element means. `retry`, `throttle` and `split` say that the API has not applied it. `split` sends it in a smaller pack, and fails a job that was alone */
      then: "success" | "fail" | "retry" | "throttle" | "hold" | "split";
      /**
       * The first rule that matches wins over `then`
       * @maxItems 20
       */
      rules?: {
        /** Conditions on one element, as in a rule of the upstream */
        body: Partial<Record<string, ExpectedValue>>;
        /** What an element that meets all conditions means */
        then: "success" | "fail" | "retry" | "throttle" | "hold" | "split";
        /** For `throttle`, `retry` and `unavailable`: how long to wait, in seconds, or a JSON pointer to the wait in the response, in seconds or with a unit such as `5s` */
        retry_after?: number | string;
        /** As `retry_after`, but in milliseconds. If it gives a wait, `retry_after` is not used */
        retry_after_ms?: number | string;
      }[];
    }[];
    /** A job that no list names succeeds. Default: it is in doubt */
    unlisted?: "success";
    /**
     * Statuses with which the API refuses the whole call and applies nothing. Sluice then sends smaller packs, as it does after a 413
     * @maxItems 100
     * @default []
     */
    split_on: number[];
  }[];
  /**
   * What follows a lost response: `resend` repeats the call, and `hold` waits for a person. null: hold a POST or PATCH without an idempotency header, and resend other calls
   * @default null
   */
  on_unknown: "resend" | "hold" | null;
  /**
   * Paths at which a POST creates nothing, such as a search. If `on_unknown` is null, Sluice repeats such a POST as under `resend`. Each is a whole path without its query, and `*` matches any text within one segment
   * @maxItems 100
   */
  resend_paths?: string[];
  /** The circuit breaker: when failures (5xx, timeout, no connection) count as an outage. Sluice then stops calling until a probe succeeds, and refunds the attempts of the jobs; null: no outage detection. Default: {"failures":10,"within_s":30,"max_s":86400} */
  outage: {
    /**
     * So many jobs must fail, with no success in between. The jobs of one ordering key count as one
     * @min 1
     * @max 1000
     * @default 10
     */
    failures: number;
    /**
     * The time in which they fail, in seconds
     * @min 1
     * @max 3600
     * @default 30
     */
    within_s: number;
    /**
     * After an outage has lasted this many seconds without a success, failed calls spend attempts again
     * @min 1
     * @max 2678400
     * @default 86400
     */
    max_s: number;
    /**
     * In an outage, Sluice tests the API with a GET of this path, and so risks no job. Default: a job is the test
     * @pattern ^/
     */
    probe_path?: string | null;
  } | null;
  /**
   * If a create may have taken effect, Sluice searches for its record instead of holding the job, and at a retry. The first entry that matches applies
   * @maxItems 50
   */
  lookups?: {
    /** The method of the calls that create a record */
    method: "POST" | "PUT";
    /**
     * The job's whole path, without its query. `*` matches any text within one segment
     * @maxLength 200
     * @pattern ^/[^?#\s]*$
     */
    path: string;
    /** Conditions on the job's body, as in a rule. Use them if one path both creates and updates */
    body?: Partial<Record<string, ExpectedValue>>;
    /**
     * Points to the unique reference of the record in the job's body
     * @maxLength 512
     * @pattern ^(?:/(?:[^~/]|~[01])*)+$
     */
    key: string;
    /**
     * The path that finds the record, also a closed or archived one. `{key}` is the reference, percent-encoded, `{1}` is what the first `*` in `path` matched, and `{query:name}` is a parameter in the query of the call
     * @maxLength 2000
     */
    get: string;
    /**
     * Points to the array of records in the response; `""` is the whole body. Default: the response is one record
     * @maxLength 512
     * @pattern ^(?:/(?:[^~/]|~[01])*)*$
     */
    list?: string;
    /**
     * Points to the reference in a record. Default: `key`
     * @maxLength 512
     * @pattern ^(?:/(?:[^~/]|~[01])*)+$
     */
    record_key?: string;
    /**
     * For an API that also stores failed or unfinished records. The first rule that matches the found record decides. If none matches, Sluice searches again. Default: any record is a success
     * @maxItems 50
     */
    rules?: {
      /** Conditions on the record, as in a rule of the upstream */
      body?: Partial<Record<string, ExpectedValue>>;
      /** What a record that meets all conditions means for its job */
      then: "success" | "fail" | "hold";
    }[];
    /**
     * If the record is missing so long after the call, the job is sent again. Choose a time in which the API surely ends a call and its search shows the record, such as 300. Default: a missing record proves nothing, and the job is held after about ten searches, until you retry it
     * @min 0
     * @max 2592000
     */
    absent_after_s?: number;
  }[];
  /**
   * `auto`: if the API refuses calls for which the limits had room, Sluice spreads the calls evenly, at the highest rate that the API accepts. `even`: also spreads them from the first call on, at the rate of the tightest limit of a minute or less. With both, an API that becomes slow gets fewer calls at once. `off`: only limits and cooldowns apply
   * @default "auto"
   */
  pace: "auto" | "even" | "off";
  /**
   * The rate-limit headers that are read from every response. A spent quota pauses calls until its reset
   * @default "off"
   */
  rate_headers:
    | "off"
    | "auto"
    | "ietf"
    | "delta"
    | "epoch"
    | "openai"
    | "anthropic";
  /**
   * How much of each response is stored. A response is kept as long as its job
   * @default {"keep":"full","max_bytes":4194304,"headers":[]}
   */
  answers: {
    /**
     * `full`: the whole response, and a success whose body breaks off has an unknown outcome. `excerpt`: the first 64 KiB. `none`: only the status
     * @default "full"
     */
    keep: "full" | "excerpt" | "none";
    /**
     * A longer response is cut to this many bytes, and the answer has `"complete": false`. Rules read this many bytes, and at least 4 MiB, whatever `keep` says
     * @min 1
     * @max 16777216
     * @default 4194304
     */
    max_bytes: number;
    /**
     * Response headers to keep, in addition to those that every answer keeps
     * @maxItems 32
     * @default []
     */
    headers: string[];
  };
  /**
   * A private certificate authority, or a client certificate
   * @default null
   */
  tls: {
    /**
     * The certificate authorities to trust instead of the public ones: PEM text or `${NAME}`
     * @minLength 1
     * @maxLength 524288
     */
    ca?: string;
    /**
     * The client certificate: PEM text or `${NAME}`
     * @minLength 1
     * @maxLength 524288
     */
    cert?: string;
    /**
     * The private key of the client certificate. It must be a secret: `${NAME}`
     * @minLength 1
     * @maxLength 524288
     */
    key?: string;
  } | null;
  /**
   * false: connect directly, also if `HTTPS_PROXY` or `HTTP_PROXY` is set
   * @default true
   */
  proxy: boolean;
  /**
   * Keys with the scope `submit` may make live calls, at `/gateway/{upstream}/{path}`
   * @default false
   */
  gateway: boolean;
  /** Links in the JSON response of a live call lead to the gateway. Left out while it is false, and `gateway` is off */
  rewrite_urls?: boolean;
  /**
   * Live calls with a matching path count under the limits and cooldowns of another upstream. They keep the address, headers and credentials of this one. The first match wins
   * @maxItems 500
   * @default []
   */
  routes: {
    /**
     * The whole path after `base_url`, without the query. `*` matches any characters, also `/`
     * @maxLength 200
     * @pattern ^/[^?#\s]*$
     */
    path: string;
    /**
     * The upstream whose limits and cooldowns apply
     * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
     */
    upstream: string;
  }[];
  /**
   * The tenants that may call it, with its headers and credentials. `[]` admits no tenant, and `["*"]` every tenant. Default: the stored value, or `["default"]`
   * @maxItems 1000
   * @default ["default"]
   */
  tenants: string[];
  /**
   * `required`: an item is rejected unless its partition key names an account of its tenant. `optional`: such an item is sent with the address and credentials of the upstream. null: the same, but no account can have its own `base_url`, `headers` or `credentials`. Default: the stored value, or null
   * @default null
   */
  accounts: "optional" | "required" | null;
  /**
   * The secrets that its accounts may use. Any other `${…}` in an account is plain text. `["*"]`: any secret, but a PUT cannot take a secret of other upstreams to a new origin. Default: the stored value, or `[]`
   * @default []
   */
  account_secrets: string[];
  /**
   * Lets keys with the scope `accounts` manage accounts, if `accounts` is `required`. Their `base_url` and `token_url` must have one of these origins, where `*` stands for one label. May be empty
   * @maxItems 100
   */
  account_origins?: string[];
  /**
   * true: its jobs wait. If the field is omitted, a pause stays
   * @default false
   */
  paused: boolean;
  /**
   * Calls may go to loopback, private, link-local and metadata addresses
   * @default false
   */
  allow_private_addresses: boolean;
  /** null: there are none */
  credentials: CredentialsState | null;
  /** A config file that has a `revision` overwrites it only with a higher one */
  revision: number;
  /**
   * When it was last changed
   * @format date-time
   */
  updated_at: string;
  /** The state of an upstream, a limit or a batch, with its cause. All routes compute it by one rule */
  condition: Condition;
  /** Who has paused it, and why; null: it is not paused, or unknown */
  pause: Pause | null;
  /** Current cooldowns after a 429 or 503, for the whole upstream or for a partition */
  cooldowns: Cooldown[];
  /** Current paces, for the whole upstream or for a partition, at most 1,000 */
  paces: Pace[];
  /** Current limits because the API becomes slow with more calls at once, at most 1,000 */
  overloads: {
    /** null: of the whole upstream, or of the jobs without a key */
    partition_key: string | null;
    /** Calls that may be in flight in all replicas together, without live calls */
    max_in_flight: number;
    /** The mean length of the recent calls */
    call_ms: number;
  }[];
  /** For people: how this change can do harm, and the cure. Only in the response to a PUT, PATCH, pause or resume */
  warnings?: string[];
}

/** A third-party API, or a group of its endpoints with a quota of its own */
export interface UpstreamDefinitionInput {
  /** An http or https URL, whose path can have a secret `${NAME}`. A job's path is appended and cannot leave it. A new value has at most 8192 characters */
  base_url: string;
  /**
   * Sent with every call. Stored and shown as written, so write credentials as `${NAME}`. Sluice reads that environment variable at the time of the call
   * @default {}
   */
  headers?: Partial<Record<string, string>>;
  /**
   * Header that carries the key, as the API documents it; null: the API does not support idempotency keys
   * @pattern ^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$
   */
  idempotency_header: string | null;
  /** `uuid`: the idempotency header has a UUID that is derived from the key, for an API that limits the form of keys. A change holds the unfinished jobs that were sent before */
  key_format?: "uuid" | null;
  /**
   * How long the API remembers a key, in seconds. Required when the upstream gets an idempotency header: write 300 if the API documents no time. If it is omitted later, the stored value stays
   * @min 1
   * @max 315360000
   */
  key_ttl_s?: number;
  /**
   * Time limit for the whole call, including the body, in milliseconds
   * @min 1
   * @max 7200000
   * @default 15000
   */
  timeout_ms?: number;
  /**
   * Longest time between two bytes of a response, in milliseconds; null: no limit but `timeout_ms`
   * @min 1
   * @max 7200000
   * @default null
   */
  idle_timeout_ms?: number | null;
  /**
   * For live calls, `timeout_ms` limits the wait for the headers, and each silence unless `idle_timeout_ms` is set. A response may last for two hours
   * @default false
   */
  live_streams?: boolean;
  /**
   * Time limit for connecting, including TLS, in milliseconds
   * @min 1
   * @max 900000
   * @default 5000
   */
  connect_timeout_ms?: number;
  /**
   * How often, and after which waits, a call is made again
   * @default {"max_attempts":null,"base_ms":500,"cap_ms":30000,"max_throttles":null,"retry_after_cap_s":86400,"for_s":null}
   */
  retry?: {
    /**
     * The most attempts of a job, including its first call; throttles do not count. The job then fails, unless you also state `for_s`. null: five attempts, and then further ones until `for_s` has passed
     * @min 1
     * @max 1000
     * @default null
     */
    max_attempts?: number | null;
    /**
     * The longest wait before the first retry, in milliseconds. It doubles with each failure
     * @min 1
     * @max 86400000
     * @default 500
     */
    base_ms?: number;
    /**
     * Where the backoff stops doubling, in milliseconds
     * @min 1
     * @max 86400000
     * @default 30000
     */
    cap_ms?: number;
    /**
     * How many throttles, such as 429s, a job may get before it fails. null: 100, and then `for_s` begins. It does not end a job that is already failing, or whose throttle is a 503, while `for_s` lasts
     * @min 0
     * @max 1000000
     * @default null
     */
    max_throttles?: number | null;
    /**
     * Upper limit for Retry-After, in seconds; longer waits are shortened to it
     * @min 1
     * @max 2678400
     * @default 86400
     */
    retry_after_cap_s?: number;
    /**
     * For how many seconds after its first failed call a job is retried, even if its attempts are spent. null: a day, but 0 if `max_attempts` is a number, or if each retry could create a duplicate, as under `resend` without an idempotency header. It does not apply to an item with its own `max_attempts`
     * @min 0
     * @max 2592000
     * @default null
     */
    for_s?: number | null;
  };
  /**
   * How long calls pause after a 429 or another throttle without Retry-After, in seconds; null: 0.25, doubled by each further throttle up to 60, plus up to 50 % at random
   * @min 0.1
   * @max 2678400
   * @default null
   */
  cooldown_s?: number | null;
  /**
   * The statuses of a success; null: any 2xx
   * @default null
   */
  success_statuses?: number[] | null;
  /**
   * Retried, even if that can double a POST without a key. null: 425, and a 408 or 5xx if that is safe
   * @default null
   */
  retry_statuses?: number[] | null;
  /**
   * Rules that override the usual meaning of a status. The first rule that matches decides
   * @maxItems 50
   * @default []
   */
  rules?: RuleInput[];
  /**
   * Bulk endpoints. Sluice joins waiting jobs for one of them into one call, and gives each job its own result
   * @maxItems 50
   */
  packs?: PackInput[];
  /**
   * What follows a lost response: `resend` repeats the call, and `hold` waits for a person. null: hold a POST or PATCH without an idempotency header, and resend other calls
   * @default null
   */
  on_unknown?: "resend" | "hold" | null;
  /**
   * Paths at which a POST creates nothing, such as a search. If `on_unknown` is null, Sluice repeats such a POST as under `resend`. Each is a whole path without its query, and `*` matches any text within one segment
   * @maxItems 100
   */
  resend_paths?: string[];
  /** The circuit breaker: when failures (5xx, timeout, no connection) count as an outage. Sluice then stops calling until a probe succeeds, and refunds the attempts of the jobs; null: no outage detection. Default: {"failures":10,"within_s":30,"max_s":86400} */
  outage?: {
    /**
     * So many jobs must fail, with no success in between. The jobs of one ordering key count as one
     * @min 1
     * @max 1000
     * @default 10
     */
    failures?: number;
    /**
     * The time in which they fail, in seconds
     * @min 1
     * @max 3600
     * @default 30
     */
    within_s?: number;
    /**
     * After an outage has lasted this many seconds without a success, failed calls spend attempts again
     * @min 1
     * @max 2678400
     * @default 86400
     */
    max_s?: number;
    /**
     * In an outage, Sluice tests the API with a GET of this path, and so risks no job. Default: a job is the test
     * @pattern ^/
     */
    probe_path?: string | null;
  } | null;
  /**
   * If a create may have taken effect, Sluice searches for its record instead of holding the job, and at a retry. The first entry that matches applies
   * @maxItems 50
   */
  lookups?: LookupInput[];
  /**
   * Has no effect, and must be null. Use `lookups`
   * @deprecated
   */
  reconcile?: null;
  /**
   * `auto`: if the API refuses calls for which the limits had room, Sluice spreads the calls evenly, at the highest rate that the API accepts. `even`: also spreads them from the first call on, at the rate of the tightest limit of a minute or less. With both, an API that becomes slow gets fewer calls at once. `off`: only limits and cooldowns apply
   * @default "auto"
   */
  pace?: "auto" | "even" | "off";
  /**
   * The rate-limit headers that are read from every response. A spent quota pauses calls until its reset
   * @default "off"
   */
  rate_headers?:
    | "off"
    | "auto"
    | "ietf"
    | "delta"
    | "epoch"
    | "openai"
    | "anthropic";
  /**
   * How much of each response is stored. A response is kept as long as its job
   * @default {"keep":"full","max_bytes":4194304,"headers":[]}
   */
  answers?: {
    /**
     * `full`: the whole response, and a success whose body breaks off has an unknown outcome. `excerpt`: the first 64 KiB. `none`: only the status
     * @default "full"
     */
    keep?: "full" | "excerpt" | "none";
    /**
     * A longer response is cut to this many bytes, and the answer has `"complete": false`. Rules read this many bytes, and at least 4 MiB, whatever `keep` says
     * @min 1
     * @max 16777216
     * @default 4194304
     */
    max_bytes?: number;
    /**
     * Response headers to keep, in addition to those that every answer keeps
     * @maxItems 32
     * @default []
     */
    headers?: string[];
  };
  /**
   * A private certificate authority, or a client certificate
   * @default null
   */
  tls?: {
    /**
     * The certificate authorities to trust instead of the public ones: PEM text or `${NAME}`
     * @minLength 1
     * @maxLength 524288
     */
    ca?: string;
    /**
     * The client certificate: PEM text or `${NAME}`
     * @minLength 1
     * @maxLength 524288
     */
    cert?: string;
    /**
     * The private key of the client certificate. It must be a secret: `${NAME}`
     * @minLength 1
     * @maxLength 524288
     */
    key?: string;
  } | null;
  /**
   * false: connect directly, also if `HTTPS_PROXY` or `HTTP_PROXY` is set
   * @default true
   */
  proxy?: boolean;
  /**
   * Keys with the scope `submit` may make live calls, at `/gateway/{upstream}/{path}`
   * @default false
   */
  gateway?: boolean;
  /** In the JSON response of a live call, each string that is a URL under `base_url` leads to the gateway. Required when `gateway` is turned on. If it is omitted later, the stored value stays */
  rewrite_urls?: boolean;
  /**
   * Live calls with a matching path count under the limits and cooldowns of another upstream. They keep the address, headers and credentials of this one. The first match wins
   * @maxItems 500
   * @default []
   */
  routes?: {
    /**
     * The whole path after `base_url`, without the query. `*` matches any characters, also `/`
     * @maxLength 200
     * @pattern ^/[^?#\s]*$
     */
    path: string;
    /**
     * The upstream whose limits and cooldowns apply
     * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
     */
    upstream: string;
  }[];
  /**
   * The tenants that may call it, with its headers and credentials. `[]` admits no tenant, and `["*"]` every tenant. Default: the stored value, or `["default"]`
   * @maxItems 1000
   */
  tenants?: string[];
  /** `required`: an item is rejected unless its partition key names an account of its tenant. `optional`: such an item is sent with the address and credentials of the upstream. null: the same, but no account can have its own `base_url`, `headers` or `credentials`. Default: the stored value, or null */
  accounts?: "optional" | "required" | null;
  /** The secrets that its accounts may use. Any other `${…}` in an account is plain text. `["*"]`: any secret, but a PUT cannot take a secret of other upstreams to a new origin. Default: the stored value, or `[]` */
  account_secrets?: string[];
  /**
   * Lets keys with the scope `accounts` manage accounts, if `accounts` is `required`. Their `base_url` and `token_url` must have one of these origins, where `*` stands for one label. May be empty
   * @maxItems 100
   */
  account_origins?: string[];
  /** true: its jobs wait. If the field is omitted, a pause stays */
  paused?: boolean;
  /**
   * Calls may go to loopback, private, link-local and metadata addresses
   * @default false
   */
  allow_private_addresses?: boolean;
  /** Stored encrypted, and never returned. Omit the member to keep the stored credentials; null removes them */
  credentials?: (CredentialsInput | CredentialsStateInput) | null;
}

/** The members to change. Objects merge by member. null removes a member or restores its default, but turns `idempotency_header` and `outage` off */
export interface UpstreamPatchInput {
  /** An http or https URL, whose path can have a secret `${NAME}`. A job's path is appended and cannot leave it. A new value has at most 8192 characters */
  base_url?: string | null;
  /** Sent with every call. Stored and shown as written, so write credentials as `${NAME}`. Sluice reads that environment variable at the time of the call */
  headers?: Partial<Record<string, string | null>> | null;
  /**
   * Header that carries the key, as the API documents it; null: the API does not support idempotency keys
   * @pattern ^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$
   */
  idempotency_header?: string | null;
  /** `uuid`: the idempotency header has a UUID that is derived from the key, for an API that limits the form of keys. A change holds the unfinished jobs that were sent before */
  key_format?: "uuid" | null;
  /**
   * How long the API remembers a key, in seconds. Required when the upstream gets an idempotency header: write 300 if the API documents no time. If it is omitted later, the stored value stays
   * @min 1
   * @max 315360000
   */
  key_ttl_s?: number | null;
  /**
   * Time limit for the whole call, including the body, in milliseconds
   * @min 1
   * @max 7200000
   */
  timeout_ms?: number | null;
  /**
   * Longest time between two bytes of a response, in milliseconds; null: no limit but `timeout_ms`
   * @min 1
   * @max 7200000
   */
  idle_timeout_ms?: number | null;
  /** For live calls, `timeout_ms` limits the wait for the headers, and each silence unless `idle_timeout_ms` is set. A response may last for two hours */
  live_streams?: boolean | null;
  /**
   * Time limit for connecting, including TLS, in milliseconds
   * @min 1
   * @max 900000
   */
  connect_timeout_ms?: number | null;
  /** How often, and after which waits, a call is made again */
  retry?: {
    /**
     * The most attempts of a job, including its first call; throttles do not count. The job then fails, unless you also state `for_s`. null: five attempts, and then further ones until `for_s` has passed
     * @min 1
     * @max 1000
     */
    max_attempts?: number | null;
    /**
     * The longest wait before the first retry, in milliseconds. It doubles with each failure
     * @min 1
     * @max 86400000
     */
    base_ms?: number | null;
    /**
     * Where the backoff stops doubling, in milliseconds
     * @min 1
     * @max 86400000
     */
    cap_ms?: number | null;
    /**
     * How many throttles, such as 429s, a job may get before it fails. null: 100, and then `for_s` begins. It does not end a job that is already failing, or whose throttle is a 503, while `for_s` lasts
     * @min 0
     * @max 1000000
     */
    max_throttles?: number | null;
    /**
     * Upper limit for Retry-After, in seconds; longer waits are shortened to it
     * @min 1
     * @max 2678400
     */
    retry_after_cap_s?: number | null;
    /**
     * For how many seconds after its first failed call a job is retried, even if its attempts are spent. null: a day, but 0 if `max_attempts` is a number, or if each retry could create a duplicate, as under `resend` without an idempotency header. It does not apply to an item with its own `max_attempts`
     * @min 0
     * @max 2592000
     */
    for_s?: number | null;
  } | null;
  /**
   * How long calls pause after a 429 or another throttle without Retry-After, in seconds; null: 0.25, doubled by each further throttle up to 60, plus up to 50 % at random
   * @min 0.1
   * @max 2678400
   */
  cooldown_s?: number | null;
  /** The statuses of a success; null: any 2xx */
  success_statuses?: number[] | null;
  /** Retried, even if that can double a POST without a key. null: 425, and a 408 or 5xx if that is safe */
  retry_statuses?: number[] | null;
  /**
   * Rules that override the usual meaning of a status. The first rule that matches decides
   * @maxItems 50
   */
  rules?: RuleInput[] | null;
  /**
   * Bulk endpoints. Sluice joins waiting jobs for one of them into one call, and gives each job its own result
   * @maxItems 50
   */
  packs?: PackInput[] | null;
  /** What follows a lost response: `resend` repeats the call, and `hold` waits for a person. null: hold a POST or PATCH without an idempotency header, and resend other calls */
  on_unknown?: "resend" | "hold" | null;
  /**
   * Paths at which a POST creates nothing, such as a search. If `on_unknown` is null, Sluice repeats such a POST as under `resend`. Each is a whole path without its query, and `*` matches any text within one segment
   * @maxItems 100
   */
  resend_paths?: string[] | null;
  /** The circuit breaker: when failures (5xx, timeout, no connection) count as an outage. Sluice then stops calling until a probe succeeds, and refunds the attempts of the jobs; null: no outage detection. Default: {"failures":10,"within_s":30,"max_s":86400} */
  outage?: {
    /**
     * So many jobs must fail, with no success in between. The jobs of one ordering key count as one
     * @min 1
     * @max 1000
     */
    failures?: number | null;
    /**
     * The time in which they fail, in seconds
     * @min 1
     * @max 3600
     */
    within_s?: number | null;
    /**
     * After an outage has lasted this many seconds without a success, failed calls spend attempts again
     * @min 1
     * @max 2678400
     */
    max_s?: number | null;
    /**
     * In an outage, Sluice tests the API with a GET of this path, and so risks no job. Default: a job is the test
     * @pattern ^/
     */
    probe_path?: string | null;
  } | null;
  /**
   * If a create may have taken effect, Sluice searches for its record instead of holding the job, and at a retry. The first entry that matches applies
   * @maxItems 50
   */
  lookups?: LookupInput[] | null;
  /** `auto`: if the API refuses calls for which the limits had room, Sluice spreads the calls evenly, at the highest rate that the API accepts. `even`: also spreads them from the first call on, at the rate of the tightest limit of a minute or less. With both, an API that becomes slow gets fewer calls at once. `off`: only limits and cooldowns apply */
  pace?: "auto" | "even" | "off" | null;
  /** The rate-limit headers that are read from every response. A spent quota pauses calls until its reset */
  rate_headers?:
    | "off"
    | "auto"
    | "ietf"
    | "delta"
    | "epoch"
    | "openai"
    | "anthropic"
    | null;
  /** How much of each response is stored. A response is kept as long as its job */
  answers?: {
    /** `full`: the whole response, and a success whose body breaks off has an unknown outcome. `excerpt`: the first 64 KiB. `none`: only the status */
    keep?: "full" | "excerpt" | "none" | null;
    /**
     * A longer response is cut to this many bytes, and the answer has `"complete": false`. Rules read this many bytes, and at least 4 MiB, whatever `keep` says
     * @min 1
     * @max 16777216
     */
    max_bytes?: number | null;
    /**
     * Response headers to keep, in addition to those that every answer keeps
     * @maxItems 32
     */
    headers?: string[] | null;
  } | null;
  /** A private certificate authority, or a client certificate */
  tls?: {
    /**
     * The certificate authorities to trust instead of the public ones: PEM text or `${NAME}`
     * @minLength 1
     * @maxLength 524288
     */
    ca?: string | null;
    /**
     * The client certificate: PEM text or `${NAME}`
     * @minLength 1
     * @maxLength 524288
     */
    cert?: string | null;
    /**
     * The private key of the client certificate. It must be a secret: `${NAME}`
     * @minLength 1
     * @maxLength 524288
     */
    key?: string | null;
  } | null;
  /** false: connect directly, also if `HTTPS_PROXY` or `HTTP_PROXY` is set */
  proxy?: boolean | null;
  /** Keys with the scope `submit` may make live calls, at `/gateway/{upstream}/{path}` */
  gateway?: boolean | null;
  /** In the JSON response of a live call, each string that is a URL under `base_url` leads to the gateway. Required when `gateway` is turned on. If it is omitted later, the stored value stays */
  rewrite_urls?: boolean | null;
  /**
   * Live calls with a matching path count under the limits and cooldowns of another upstream. They keep the address, headers and credentials of this one. The first match wins
   * @maxItems 500
   */
  routes?:
    | {
        /**
         * The whole path after `base_url`, without the query. `*` matches any characters, also `/`
         * @maxLength 200
         * @pattern ^/[^?#\s]*$
         */
        path: string;
        /**
         * The upstream whose limits and cooldowns apply
         * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
         */
        upstream: string;
      }[]
    | null;
  /**
   * The tenants that may call it, with its headers and credentials. `[]` admits no tenant, and `["*"]` every tenant. Default: the stored value, or `["default"]`
   * @maxItems 1000
   */
  tenants?: string[] | null;
  /** `required`: an item is rejected unless its partition key names an account of its tenant. `optional`: such an item is sent with the address and credentials of the upstream. null: the same, but no account can have its own `base_url`, `headers` or `credentials`. Default: the stored value, or null */
  accounts?: "optional" | "required" | null;
  /** The secrets that its accounts may use. Any other `${…}` in an account is plain text. `["*"]`: any secret, but a PUT cannot take a secret of other upstreams to a new origin. Default: the stored value, or `[]` */
  account_secrets?: string[] | null;
  /**
   * Lets keys with the scope `accounts` manage accounts, if `accounts` is `required`. Their `base_url` and `token_url` must have one of these origins, where `*` stands for one label. May be empty
   * @maxItems 100
   */
  account_origins?: string[] | null;
  /** true: its jobs wait. If the field is omitted, a pause stays */
  paused?: boolean | null;
  /** Calls may go to loopback, private, link-local and metadata addresses */
  allow_private_addresses?: boolean | null;
  /** null removes them */
  credentials?: CredentialsPatch | null;
}

/** A live worker process */
export interface Worker {
  /**
   * New with each start of a process
   * @format uuid
   */
  worker_id: string;
  /** Host name of its machine */
  host: string;
  /** Its process id there */
  pid: number;
  /** The version of Sluice that it runs */
  version: string;
  /**
   * Worker slots of the process
   * @min 0
   */
  concurrency: number;
  /**
   * When it registered
   * @format date-time
   */
  started_at: string;
  /**
   * Renewed at a third of its length
   * @format date-time
   */
  lease_expires_at: string;
  /**
   * Its slots in use: one for each job or pack that it holds now
   * @min 0
   */
  running: number;
  /** Its buckets for rate limits with the scope `process` */
  buckets: {
    /** Name of the rate limit */
    limit: string;
    /** Starts per period; null: no limit */
    rate: number | null;
    /** The period in seconds */
    per: number;
    /**
     * The size of the bucket
     * @min 0
     */
    burst: number;
    /** Tokens in the bucket at the last renewal of the lease */
    tokens: number;
  }[];
  /** Its running jobs, the longest running first, at most 200. Of a pack, only the first job */
  jobs: {
    /**
     * The job; null: of another tenant
     * @format uuid
     */
    job_id: string | null;
    /** Its queue */
    queue: string;
    /** Its upstream */
    upstream: string;
    /** Its partition key */
    partition_key: string | null;
    /** Number of the call that is under way */
    attempt: number;
    /** The lease epoch */
    epoch: number;
    /**
     * When the job was claimed
     * @format date-time
     */
    admitted_at: string;
    /**
     * The jobs in the pack that this job leads. Absent: an ordinary call
     * @min 0
     */
    pack_size?: number;
  }[];
}

type ExpectedValue =
  | string
  | number
  | boolean
  | null
  | {
      /** In place of a value: whether it is missing, null, `""`, `[]` or `{}` */
      empty: boolean;
    };

type ExpectedValueInput =
  | string
  | number
  | boolean
  | null
  | {
      /** In place of a value: whether it is missing, null, `""`, `[]` or `{}` */
      empty: boolean;
    };

/** For `follow`: how to ask for the result. Without `status`, such a rule matches only a 2xx */
type Follow = {
  /**
   * The path of the operation. `{/pointer}` and `{header:name}` are values of the accepting response. One such value alone is a URL, which must lie under `base_url`
   * @maxLength 2000
   */
  get: string;
  /**
   * The shortest pause between two polls. Otherwise, it is a quarter of the age of the operation, up to five minutes
   * @min 0.01
   * @max 86400
   * @default 1
   */
  every_s: number;
  /**
   * If a poll after so many seconds does not decide, the job is held
   * @exclusiveMin 0
   * @max 2592000
   * @default 3600
   */
  for_s: number;
  /**
   * The first rule that matches a poll decides. Without `status`, it matches only a 2xx. If none matches, Sluice polls again
   * @maxItems 50
   */
  rules: {
    /** A status, a class such as `"5xx"`, or a list of them */
    status?: (number | string) | (number | string)[];
    /** Values by header name. `*` at the end of a value matches any remainder */
    header?: Partial<Record<string, string>>;
    /** Values by JSON pointer, in which a segment `*` matches any member or index. The pointer `""` is the whole body. `*` at the end of a text matches any remainder */
    body?: Partial<Record<string, ExpectedValue>>;
    /**
     * A text in the body, in the same letter case. The body need not be JSON
     * @minLength 1
     * @maxLength 1000
     */
    contains?: string;
    /** How the operation has ended. `retry`: it has applied nothing, so the call spends an attempt and is made again */
    then: "success" | "fail" | "hold" | "retry";
  }[];
};

type Rule = {
  /** The method of the request, or a list of methods. A lookup, a poll and `probe_path` use GET */
  method?:
    | "GET"
    | "POST"
    | "PUT"
    | "PATCH"
    | "DELETE"
    | "HEAD"
    | "OPTIONS"
    | ("GET" | "POST" | "PUT" | "PATCH" | "DELETE" | "HEAD" | "OPTIONS")[];
  /** A status, a class such as `"5xx"`, or a list of them */
  status?: (number | string) | (number | string)[];
  /** Values by header name. `*` at the end of a value matches any remainder */
  header?: Partial<Record<string, string>>;
  /** Values by JSON pointer, in which a segment `*` matches any member or index. The pointer `""` is the whole body. `*` at the end of a text matches any remainder */
  body?: Partial<Record<string, ExpectedValue>>;
  /**
   * A text in the body, in the same letter case. The body need not be JSON
   * @minLength 1
   * @maxLength 1000
   */
  contains?: string;
  /** What a response that meets all conditions means. `unavailable`: the API is down, and has not handled the call. `follow`: the API has accepted the call, and does the work later */
  then:
    | "success"
    | "fail"
    | "retry"
    | "unavailable"
    | "throttle"
    | "stop"
    | "hold"
    | "follow";
  /** For `follow`: how to ask for the result. Without `status`, such a rule matches only a 2xx */
  follow?: Follow;
  /** For `throttle`, `retry` and `unavailable`: how long to wait, in seconds, or a JSON pointer to the wait in the response, in seconds or with a unit such as `5s` */
  retry_after?: number | string;
  /** As `retry_after`, but in milliseconds. If it gives a wait, `retry_after` is not used */
  retry_after_ms?: number | string;
  /**
   * For `stop`: the seconds until one job tries again. The wait then doubles. Default: wait for a person
   * @min 1
   * @max 900
   */
  probe_s?: number;
};

type RuleInput = {
  /** The method of the request, or a list of methods. A lookup, a poll and `probe_path` use GET */
  method?:
    | "GET"
    | "POST"
    | "PUT"
    | "PATCH"
    | "DELETE"
    | "HEAD"
    | "OPTIONS"
    | ("GET" | "POST" | "PUT" | "PATCH" | "DELETE" | "HEAD" | "OPTIONS")[];
  /** A status, a class such as `"5xx"`, or a list of them */
  status?: (number | string) | (number | string)[];
  /** Values by header name. `*` at the end of a value matches any remainder */
  header?: Partial<Record<string, string>>;
  /** Values by JSON pointer, in which a segment `*` matches any member or index. The pointer `""` is the whole body. `*` at the end of a text matches any remainder */
  body?: Partial<Record<string, ExpectedValueInput>>;
  /**
   * A text in the body, in the same letter case. The body need not be JSON
   * @minLength 1
   * @maxLength 1000
   */
  contains?: string;
  /** What a response that meets all conditions means. `unavailable`: the API is down, and has not handled the call. `follow`: the API has accepted the call, and does the work later */
  then:
    | "success"
    | "fail"
    | "retry"
    | "unavailable"
    | "throttle"
    | "stop"
    | "hold"
    | "follow";
  /** For `follow`: how to ask for the result. Without `status`, such a rule matches only a 2xx */
  follow?: {
    /**
     * The path of the operation. `{/pointer}` and `{header:name}` are values of the accepting response. One such value alone is a URL, which must lie under `base_url`
     * @maxLength 2000
     */
    get: string;
    /**
     * The shortest pause between two polls. Otherwise, it is a quarter of the age of the operation, up to five minutes
     * @min 0.01
     * @max 86400
     * @default 1
     */
    every_s?: number;
    /**
     * If a poll after so many seconds does not decide, the job is held
     * @exclusiveMin 0
     * @max 2592000
     * @default 3600
     */
    for_s?: number;
    /**
     * The first rule that matches a poll decides. Without `status`, it matches only a 2xx. If none matches, Sluice polls again
     * @maxItems 50
     */
    rules: {
      /** A status, a class such as `"5xx"`, or a list of them */
      status?: (number | string) | (number | string)[];
      /** Values by header name. `*` at the end of a value matches any remainder */
      header?: Partial<Record<string, string>>;
      /** Values by JSON pointer, in which a segment `*` matches any member or index. The pointer `""` is the whole body. `*` at the end of a text matches any remainder */
      body?: Partial<Record<string, ExpectedValueInput>>;
      /**
       * A text in the body, in the same letter case. The body need not be JSON
       * @minLength 1
       * @maxLength 1000
       */
      contains?: string;
      /** How the operation has ended. `retry`: it has applied nothing, so the call spends an attempt and is made again */
      then: "success" | "fail" | "hold" | "retry";
    }[];
  };
  /** For `throttle`, `retry` and `unavailable`: how long to wait, in seconds, or a JSON pointer to the wait in the response, in seconds or with a unit such as `5s` */
  retry_after?: number | string;
  /** As `retry_after`, but in milliseconds. If it gives a wait, `retry_after` is not used */
  retry_after_ms?: number | string;
  /**
   * For `stop`: the seconds until one job tries again. The wait then doubles. Default: wait for a person
   * @min 1
   * @max 900
   */
  probe_s?: number;
};

type PackInput = {
  /** The method of the bulk endpoint */
  method: "POST" | "PUT" | "PATCH" | "DELETE";
  /**
   * The job's whole path, without its query. `*` matches any text within one segment
   * @maxLength 200
   * @pattern ^/[^?#\s]*$
   */
  path: string;
  /**
   * Points to the array in `body`; `""` is the whole body. A job can share a call if the array has one element
   * @maxLength 512
   * @pattern ^(?:/(?:[^~/]|~[01])*)*$
   */
  items: string;
  /**
   * The most elements in one call
   * @min 1
   * @max 2048
   */
  max_items: number;
  /**
   * The longest body of a call with several elements
   * @min 1
   * @max 16777216
   * @default 1000000
   */
  max_bytes?: number;
  /**
   * Points to the text or number that identifies an element. No call has the same value twice
   * @maxLength 512
   * @pattern ^(?:/(?:[^~/]|~[01])*)*$
   */
  key?: string;
  /** An item whose element has no value at `key` is an ordinary call. Default: it is rejected */
  without_key?: "alone";
  /**
   * An element does no harm if the API gets it twice, as with an upsert
   * @default false
   */
  repeatable?: boolean;
  /**
   * The statuses at which `results` decides. Default: any 2xx
   * @maxItems 100
   * @minItems 1
   */
  statuses?: number[];
  /**
   * The lists in the response that have the results of the elements
   * @maxItems 10
   * @default []
   */
  results?: {
    /**
     * Points to an array in the response. `""` is the whole body
     * @maxLength 512
     * @pattern ^(?:/(?:[^~/]|~[01])*)*$
     */
    list: string;
    /**
     * Points to the value in an element that repeats the job's `key`. A segment `*` matches any member or index
     * @maxLength 512
     * @pattern ^(?:/(?:[^~/]|~[01])*)*$
     */
    key?: string;
    /**
     * Points to the value in the job's element that `key` repeats. Default: the `key` of the entry
     * @maxLength 512
     * @pattern ^(?:/(?:[^~/]|~[01])*)*$
     */
    request_key?: string;
    /**
     * Points to the job's position in the request, from 0. Without `key` and `index`, an element has the position of its job
     * @maxLength 512
     * @pattern ^(?:/(?:[^~/]|~[01])*)*$
     */
    index?: string;
    /**
     * For a list by position: pointers to values that a result repeats from its job's element. If a result has another job's value, all jobs are in doubt
     * @maxItems 10
     * @minItems 1
     */
    echoes?: string[];
    /** What an element means. `retry`, `throttle` and `split` say that the API has not applied it. `split` sends it in a smaller pack, and fails a job that was alone */
    then: "success" | "fail" | "retry" | "throttle" | "hold" | "split";
    /**
     * The first rule that matches wins over `then`
     * @maxItems 20
     */
    rules?: {
      /** Conditions on one element, as in a rule of the upstream */
      body: Partial<Record<string, ExpectedValueInput>>;
      /** What an element that meets all conditions means */
      then: "success" | "fail" | "retry" | "throttle" | "hold" | "split";
      /** For `throttle`, `retry` and `unavailable`: how long to wait, in seconds, or a JSON pointer to the wait in the response, in seconds or with a unit such as `5s` */
      retry_after?: number | string;
      /** As `retry_after`, but in milliseconds. If it gives a wait, `retry_after` is not used */
      retry_after_ms?: number | string;
    }[];
  }[];
  /** A job that no list names succeeds. Default: it is in doubt */
  unlisted?: "success";
  /**
   * Statuses with which the API refuses the whole call and applies nothing. Sluice then sends smaller packs, as it does after a 413
   * @maxItems 100
   * @default []
   */
  split_on?: number[];
};

type LookupInput = {
  /** The method of the calls that create a record */
  method: "POST" | "PUT";
  /**
   * The job's whole path, without its query. `*` matches any text within one segment
   * @maxLength 200
   * @pattern ^/[^?#\s]*$
   */
  path: string;
  /** Conditions on the job's body, as in a rule. Use them if one path both creates and updates */
  body?: Partial<Record<string, ExpectedValueInput>>;
  /**
   * Points to the unique reference of the record in the job's body
   * @maxLength 512
   * @pattern ^(?:/(?:[^~/]|~[01])*)+$
   */
  key: string;
  /**
   * The path that finds the record, also a closed or archived one. `{key}` is the reference, percent-encoded, `{1}` is what the first `*` in `path` matched, and `{query:name}` is a parameter in the query of the call
   * @maxLength 2000
   */
  get: string;
  /**
   * Points to the array of records in the response; `""` is the whole body. Default: the response is one record
   * @maxLength 512
   * @pattern ^(?:/(?:[^~/]|~[01])*)*$
   */
  list?: string;
  /**
   * Points to the reference in a record. Default: `key`
   * @maxLength 512
   * @pattern ^(?:/(?:[^~/]|~[01])*)+$
   */
  record_key?: string;
  /**
   * For an API that also stores failed or unfinished records. The first rule that matches the found record decides. If none matches, Sluice searches again. Default: any record is a success
   * @maxItems 50
   */
  rules?: {
    /** Conditions on the record, as in a rule of the upstream */
    body?: Partial<Record<string, ExpectedValueInput>>;
    /** What a record that meets all conditions means for its job */
    then: "success" | "fail" | "hold";
  }[];
  /**
   * If the record is missing so long after the call, the job is sent again. Choose a time in which the API surely ends a call and its search shows the record, such as 300. Default: a missing record proves nothing, and the job is held after about ten searches, until you retry it
   * @min 0
   * @max 2592000
   */
  absent_after_s?: number;
};

/** Merged into the stored credentials. A new `type` keeps only the members that it has too */
type CredentialsPatch =
  | {
      /** A header with a fixed value */
      type?: "header" | null;
      /**
       * The name of the header
       * @minLength 1
       * @maxLength 256
       */
      name?: string | null;
      /**
       * Its whole value, such as `Bearer …`
       * @minLength 1
       * @maxLength 8192
       */
      value?: string | null;
    }
  | {
      /** A fixed token in the Authorization header (RFC 6750) */
      type?: "bearer" | null;
      /**
       * The token, without `Bearer`
       * @minLength 1
       * @maxLength 8192
       */
      token?: string | null;
    }
  | {
      /** A parameter of the URL with a fixed value */
      type?: "query" | null;
      /**
       * The name of the parameter
       * @minLength 1
       * @maxLength 256
       */
      name?: string | null;
      /**
       * Its value, not percent-encoded
       * @minLength 1
       * @maxLength 8192
       */
      value?: string | null;
    }
  | {
      /** Members of a JSON object or fields of a form, with fixed values */
      type?: "body" | null;
      /** Set at the top of each body. The values are not encoded */
      fields?: Partial<Record<string, string | null>> | null;
      /** Sent with every request, also without a body. Required beside `lookups` or a `follow` rule */
      headers?: Partial<Record<string, string | null>> | null;
    }
  | {
      /** HTTP Basic authentication (RFC 7617) */
      type?: "basic" | null;
      /**
       * The user name, without a colon
       * @maxLength 8192
       */
      username?: string | null;
      /**
       * The password; empty if the API takes its key as the user name
       * @maxLength 8192
       */
      password?: string | null;
    }
  | {
      /** Sluice fetches access tokens with the secret of a client */
      type?: "oauth2_client_credentials" | null;
      /**
       * The token endpoint. The same addresses are allowed as for `base_url`
       * @minLength 1
       * @maxLength 8192
       */
      token_url?: string | null;
      /**
       * The id of the OAuth client
       * @minLength 1
       * @maxLength 8192
       */
      client_id?: string | null;
      /** Where the token request has the id and the secret: in its Authorization header, or in its body */
      client_auth?: "basic" | "body" | null;
      /** The format of the body of the token request */
      token_request?: "form" | "json" | null;
      /** More parameters of the token request, such as `audience` */
      params?: Partial<Record<string, string | null>> | null;
      /**
       * The header that carries the access token
       * @minLength 1
       * @maxLength 256
       */
      header?: string | null;
      /**
       * The text before the token, with its space. Default: `Bearer ` in `authorization`, and else none
       * @maxLength 8192
       */
      prefix?: string | null;
      /**
       * The scopes to ask for, separated by spaces
       * @maxLength 8192
       */
      scope?: string | null;
      /**
       * The secret of the OAuth client
       * @minLength 1
       * @maxLength 8192
       */
      client_secret?: string | null;
    }
  | {
      /** Sluice fetches access tokens with a refresh token */
      type?: "oauth2_refresh_token" | null;
      /**
       * The token endpoint. The same addresses are allowed as for `base_url`
       * @minLength 1
       * @maxLength 8192
       */
      token_url?: string | null;
      /**
       * The id of the OAuth client
       * @minLength 1
       * @maxLength 8192
       */
      client_id?: string | null;
      /** Where the token request has the id and the secret: in its Authorization header, or in its body */
      client_auth?: "basic" | "body" | null;
      /** The format of the body of the token request */
      token_request?: "form" | "json" | null;
      /** More parameters of the token request, such as `audience` */
      params?: Partial<Record<string, string | null>> | null;
      /**
       * The header that carries the access token
       * @minLength 1
       * @maxLength 256
       */
      header?: string | null;
      /**
       * The text before the token, with its space. Default: `Bearer ` in `authorization`, and else none
       * @maxLength 8192
       */
      prefix?: string | null;
      /**
       * The scopes to ask for, separated by spaces
       * @maxLength 8192
       */
      scope?: string | null;
      /**
       * The secret of the OAuth client; a public client has none
       * @maxLength 8192
       */
      client_secret?: string | null;
      /**
       * The refresh token. If the provider rotates it, Sluice stores the new one
       * @minLength 1
       * @maxLength 8192
       */
      refresh_token?: string | null;
    }
  | {
      /** Sluice fetches access tokens with a signed assertion (RFC 7523) */
      type?: "oauth2_jwt_bearer" | null;
      /**
       * The token endpoint. The same addresses are allowed as for `base_url`
       * @minLength 1
       * @maxLength 8192
       */
      token_url?: string | null;
      /**
       * The id of the OAuth client, if the provider wants it beside the assertion
       * @minLength 1
       * @maxLength 8192
       */
      client_id?: string | null;
      /** Where the token request has the id and the secret: in its Authorization header, or in its body */
      client_auth?: "basic" | "body" | null;
      /** The format of the body of the token request */
      token_request?: "form" | "json" | null;
      /** More parameters of the token request, such as `audience` */
      params?: Partial<Record<string, string | null>> | null;
      /**
       * The header that carries the access token
       * @minLength 1
       * @maxLength 256
       */
      header?: string | null;
      /**
       * The text before the token, with its space. Default: `Bearer ` in `authorization`, and else none
       * @maxLength 8192
       */
      prefix?: string | null;
      /**
       * The scopes to ask for, separated by spaces
       * @maxLength 8192
       */
      scope?: string | null;
      /**
       * The claim `iss`: the address of a service account, or the id of a client
       * @minLength 1
       * @maxLength 8192
       */
      issuer?: string | null;
      /**
       * The RSA key that signs the assertion with RS256, as PEM without a passphrase
       * @minLength 1
       * @maxLength 8192
       */
      private_key?: string | null;
      /**
       * The claim `sub`: the user to act for
       * @minLength 1
       * @maxLength 8192
       */
      subject?: string | null;
      /**
       * The claim `aud`. Default: `token_url`
       * @minLength 1
       * @maxLength 8192
       */
      audience?: string | null;
      /**
       * The secret of that client
       * @minLength 1
       * @maxLength 8192
       */
      client_secret?: string | null;
    }
  | {
      /** Sluice signs each call with AWS Signature Version 4 */
      type?: "aws_sigv4" | null;
      /**
       * The id of the access key
       * @minLength 1
       * @maxLength 8192
       */
      access_key_id?: string | null;
      /**
       * The secret of the access key
       * @minLength 1
       * @maxLength 8192
       */
      secret_access_key?: string | null;
      /**
       * The token of temporary credentials
       * @maxLength 8192
       */
      session_token?: string | null;
      /**
       * The region of the endpoint, such as `us-east-1`
       * @minLength 1
       * @maxLength 8192
       */
      region?: string | null;
      /**
       * The signing name of the service, such as `s3` or `ses`
       * @minLength 1
       * @maxLength 8192
       */
      service?: string | null;
    }
  | {
      /** Sluice signs each call as in Standard Webhooks */
      type?: "standard_webhooks" | null;
      /**
       * `whsec_` and 16 to 64 bytes in base64
       * @minLength 1
       * @maxLength 8192
       */
      secret?: string | null;
      /**
       * Adds a second signature, while the receiver changes to `secret`
       * @minLength 1
       * @maxLength 8192
       */
      previous_secret?: string | null;
    };

/** Items by verdict */
type ItemCounts = {
  /** All of them */
  total: number;
  /** Stored; they will run */
  accepted: number;
  /** The key was already used for the same request */
  duplicate: number;
  /** The key was already used for a different request */
  conflict: number;
  /** Refused; `errors` says why */
  rejected: number;
};

type ItemError = {
  /** JSON pointer (RFC 6901) into the request; absent if the error concerns the whole request */
  pointer?: string;
  /** Stable, for programs */
  code: string;
  /** For people */
  message: string;
};

/** Jobs behind its accepted and duplicate items, by state */
type JobCounts = {
  /**
   * Waits for its `run_at`, or for its next attempt
   * @min 0
   */
  scheduled: number;
  /**
   * May run as soon as windows and slots allow
   * @min 0
   */
  ready: number;
  /**
   * A worker has it
   * @min 0
   */
  running: number;
  /**
   * Done
   * @min 0
   */
  succeeded: number;
  /**
   * Ended without success
   * @min 0
   */
  failed: number;
  /**
   * A person has to decide
   * @min 0
   */
  held: number;
  /**
   * Cancelled by a person
   * @min 0
   */
  cancelled: number;
  /**
   * `expires_at` passed before a start
   * @min 0
   */
  expired: number;
};

type Pause = {
  /**
   * Since when
   * @format date-time
   */
  at: string;
  /** Name of the API key, or `config file`; null: a request without a key */
  by: string | null;
  /** As it was given; null: none was */
  reason: string | null;
};

/** It answers */
export interface GetLivenessData {
  /** Its status */
  status: "alive";
}

/** Ready */
export interface GetReadinessData {
  /** Its status */
  status: "ready";
}

/** The metrics of this process and of the service */
export type GetMetricsData = string;

export interface ListUpstreamsParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
}

/** The upstreams */
export interface ListUpstreamsData {
  /** The items of this page, in order */
  items: Upstream[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export interface GetUpstreamParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type GetUpstreamData = Upstream;

export interface PutUpstreamParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type PutUpstreamData = Upstream;

export interface DeleteUpstreamParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type DeleteUpstreamData = unknown;

export interface PatchUpstreamParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type PatchUpstreamData = Upstream;

export interface ListRateLimitsParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
}

/** The rate limits */
export interface ListRateLimitsData {
  /** The items of this page, in order */
  items: RateLimit[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export interface GetRateLimitParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type GetRateLimitData = RateLimit;

export interface PutRateLimitParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type PutRateLimitData = RateLimit;

export interface DeleteRateLimitParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type DeleteRateLimitData = unknown;

export interface PatchRateLimitParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type PatchRateLimitData = RateLimit;

export interface ListQueuesParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
}

/** The queues */
export interface ListQueuesData {
  /** The items of this page, in order */
  items: Queue[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export interface GetQueueParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type GetQueueData = Queue;

export interface PutQueueParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type PutQueueData = Queue;

export interface DeleteQueueParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type DeleteQueueData = unknown;

export interface PatchQueueParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type PatchQueueData = Queue;

export type PauseUpstreamPayload = {
  /**
   * Shown to others who look at it
   * @minLength 1
   * @maxLength 500
   */
  reason?: string | null;
} | null;

export interface PauseUpstreamParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type PauseUpstreamData = Upstream;

export type PauseQueuePayload = {
  /**
   * Shown to others who look at it
   * @minLength 1
   * @maxLength 500
   */
  reason?: string | null;
} | null;

export interface PauseQueueParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type PauseQueueData = Queue;

export type CreateResumePayload = {
  /** Required if an unfinished job could take effect twice. `check`: it may have been sent since the backup, so it goes under its idempotency key, makes its lookup, or is held. `send`: no call was made since the copy, as in a planned move */
  unfinished?: "check" | "send";
} | null;

/** Calls are made again */
export interface CreateResumeData {
  /** Whether the service is paused */
  paused: false;
  /** For people: how this change can do harm, and the cure. Only in the response to a PUT, PATCH, pause or resume */
  warnings?: string[];
}

export interface ResumeQueueParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type ResumeQueueData = Queue;

export type ResumeUpstreamPayload = {
  /**
   * Only this partition. null: the whole upstream
   * @minLength 1
   * @maxLength 255
   */
  partition_key?: string | null;
} | null;

export interface ResumeUpstreamParams {
  /**
   * Name of the definition
   * @example "practice"
   */
  name: string;
}

export type ResumeUpstreamData = Upstream;

export interface GetPresetsParams {
  /** true: only the presets that have bulk endpoints, with their `packs` */
  packs?: "true" | "false";
}

/** The presets */
export interface GetPresetsData {
  /** The presets */
  items: Preset[];
}

export interface GetUpstreamAliasesParams {
  /** For `address_digest`: an account, which may have its own `base_url` */
  partition_key?: string;
  /** Name of the upstream */
  name: string;
}

/** The aliases */
export interface GetUpstreamAliasesData {
  /** Their names */
  aliases: string[];
  /** Changes when the `base_url` changes */
  address_digest: string;
}

export interface ListAccountsParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
  /** `refused`: only accounts whose grant or credentials the token endpoint has refused. `any`: only accounts with a `trouble` */
  trouble?: "refused" | "any";
  /** Default: `key`. `troubled_first` lists the accounts with a `trouble` first */
  order?: "key" | "troubled_first";
  /**
   * Only the entries of this tenant. Default: all, whatever `Sluice-Tenant` says
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  tenant?: string;
  /** Name of the upstream */
  name: string;
}

/** The accounts */
export interface ListAccountsData {
  /** The items of this page, in order */
  items: ListedAccount[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export interface GetAccountParams {
  /** Name of the upstream */
  name: string;
  /** The partition key of its items, percent-encoded */
  partitionKey: string;
}

export type GetAccountData = Account;

export interface PutAccountParams {
  /** Name of the upstream */
  name: string;
  /** The partition key of its items, percent-encoded */
  partitionKey: string;
}

export type PutAccountData = Account;

export interface DeleteAccountParams {
  /** Name of the upstream */
  name: string;
  /** The partition key of its items, percent-encoded */
  partitionKey: string;
}

export type DeleteAccountData = unknown;

export interface PatchAccountParams {
  /** Name of the upstream */
  name: string;
  /** The partition key of its items, percent-encoded */
  partitionKey: string;
}

export type PatchAccountData = Account;

export interface ListOwnAccountsParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
  /** `refused`: only accounts whose grant or credentials the token endpoint has refused. `any`: only accounts with a `trouble` */
  trouble?: "refused" | "any";
  /** Default: `key`. `troubled_first` lists the accounts with a `trouble` first */
  order?: "key" | "troubled_first";
  /** Name of the upstream */
  name: string;
}

/** The accounts */
export interface ListOwnAccountsData {
  /** The items of this page, in order */
  items: ListedAccount[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export interface GetOwnAccountParams {
  /** Name of the upstream */
  name: string;
  /** The partition key of its items, percent-encoded */
  partitionKey: string;
}

export type GetOwnAccountData = Account;

export interface PutOwnAccountParams {
  /** Name of the upstream */
  name: string;
  /** The partition key of its items, percent-encoded */
  partitionKey: string;
}

export type PutOwnAccountData = Account;

export interface DeleteOwnAccountParams {
  /** Name of the upstream */
  name: string;
  /** The partition key of its items, percent-encoded */
  partitionKey: string;
}

export type DeleteOwnAccountData = unknown;

export interface PatchOwnAccountParams {
  /** Name of the upstream */
  name: string;
  /** The partition key of its items, percent-encoded */
  partitionKey: string;
}

export type PatchOwnAccountData = Account;

export interface ListRateWindowsParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
}

/** Live state */
export interface ListRateWindowsData {
  /** The items of this page, in order */
  items: RateWindow[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export interface GetRateWindowParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /** Name of a rate limit */
  limit: string;
  /**
   * Selects one window of a partitioned limit
   * @minLength 1
   * @maxLength 255
   */
  partition_key?: string;
}

/** Live state */
export type GetRateWindowData =
  | RateWindow
  | {
      /** The items of this page, in order */
      items: RateWindow[];
      /** Pass it as `cursor` for the next page; null: there is none */
      next_cursor: string | null;
    };

export interface AuditRateWindowParams {
  /**
   * RFC 3339. Default: one hour ago, or the last change of the limit if that is later
   * @format date-time
   */
  since?: string;
  /**
   * Selects one window of a partitioned limit
   * @minLength 1
   * @maxLength 255
   */
  partition_key?: string;
  /** Name of a rate limit */
  limit: string;
}

export type AuditRateWindowData = RateWindowAudit;

export interface GetRateWindowPeriodsParams {
  /**
   * Selects one window of a partitioned limit
   * @minLength 1
   * @maxLength 255
   */
  partition_key?: string;
  /**
   * About how many periods
   * @min 1
   * @max 60
   */
  periods?: number;
  /** Name of a rate limit */
  limit: string;
}

export type GetRateWindowPeriodsData = RateWindowPeriods;

export type PauseRateWindowPayload = {
  /**
   * Selects one window of a partitioned limit
   * @minLength 1
   * @maxLength 255
   */
  partition_key?: string | null;
  /**
   * Shown to others who look at it
   * @minLength 1
   * @maxLength 500
   */
  reason?: string | null;
} | null;

export interface PauseRateWindowParams {
  /** Name of a rate limit */
  limit: string;
}

export type PauseRateWindowData = RateWindow;

export type ResumeRateWindowPayload = {
  /**
   * Selects one window of a partitioned limit
   * @minLength 1
   * @maxLength 255
   */
  partition_key?: string | null;
} | null;

export interface ResumeRateWindowParams {
  /** Name of a rate limit */
  limit: string;
}

export type ResumeRateWindowData = RateWindow;

export type ResetRateWindowPayload = {
  /**
   * Selects one window of a partitioned limit
   * @minLength 1
   * @maxLength 255
   */
  partition_key?: string | null;
} | null;

export interface ResetRateWindowParams {
  /** Name of a rate limit */
  limit: string;
}

export type ResetRateWindowData = RateWindow;

export interface CoolDownRateWindowPayload {
  /**
   * From now on; an earlier cooldown is never shortened
   * @exclusiveMin 0
   * @max 2678400
   */
  seconds: number;
  /**
   * Shown to others who look at the window
   * @minLength 1
   * @maxLength 500
   * @default "closed by an operator"
   */
  reason?: string;
  /**
   * Selects one window of a partitioned limit. Default: all windows
   * @minLength 1
   * @maxLength 255
   */
  partition_key?: string | null;
}

export interface CoolDownRateWindowParams {
  /** Name of a rate limit */
  limit: string;
}

export type CoolDownRateWindowData = RateWindow;

export interface ListWorkersParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
}

/** A page of workers */
export interface ListWorkersData {
  /** The items of this page, in order */
  items: Worker[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export type GetStatsData = Stats;

export interface GetOverviewParams {
  /**
   * The most problems to return
   * @min 1
   * @max 1000
   * @default 5
   */
  problems?: number;
  /**
   * How many problems to leave out first
   * @min 0
   * @max 1000000
   * @default 0
   */
  skip?: number;
}

export type GetOverviewData = Overview;

export interface GetHistoryParams {
  /**
   * `hour`: 60 periods of a minute. `day`: 48 periods of half an hour
   * @default "hour"
   */
  range?: "hour" | "day";
  /**
   * Name of an upstream. Default: all upstreams together
   * @minLength 1
   */
  upstream?: string;
}

export type GetHistoryData = History;

export type CreateApiKeyData = NewApiKey;

export interface ListApiKeysParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
  /**
   * Only the entries of this tenant. Default: all, whatever `Sluice-Tenant` says
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  tenant?: string;
}

/** A page of keys */
export interface ListApiKeysData {
  /** The items of this page, in order */
  items: ApiKey[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export interface GetApiKeyParams {
  /** Id of the API key */
  id: string;
}

export type GetApiKeyData = ApiKey;

export interface DeleteApiKeyParams {
  /** Id of the API key */
  id: string;
}

export type DeleteApiKeyData = unknown;

export interface ListTenantsParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
}

/** A page of tenants */
export interface ListTenantsData {
  /** The items of this page, in order */
  items: Tenant[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export type GetMeData = Me;

export interface GetBatchParams {
  /**
   * Seconds to wait for the end of the batch: answers when it is `completed` or `cancelled`, or the time is up, with the batch as it stands then
   * @min 0
   * @max 60
   */
  wait?: number;
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

export type GetBatchData = BatchProgress;

export interface ListBatchItemsParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
  /** Only items with this verdict */
  verdict?: "accepted" | "duplicate" | "conflict" | "rejected";
  /** Only items whose job is in this state */
  state?:
    | "scheduled"
    | "ready"
    | "running"
    | "succeeded"
    | "failed"
    | "held"
    | "cancelled"
    | "expired";
  /**
   * Only items that were refused for the same cause as the item with this index, such as the `index` of a problem
   * @min 0
   * @max 2147483647
   */
  like_item?: number;
  /** true: only items that are `rejected` or a `conflict`, or whose job is `failed`, `held` or `expired`. false: all items */
  failed?: "true" | "false";
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

export interface ListBatchItemsData {
  /** The items of this page, in order */
  items: BatchItem[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export interface FollowBatchParams {
  /** false: leaves out the `job` events, which saves work */
  jobs?: "true" | "false";
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

/** Each event is a block of lines that ends with an empty one: `id`, `event` (`progress`, `job`, `stopped` or `done`) and `data`, JSON on one line. `job` carries a JobEvent, the others a BatchProgress */
export type FollowBatchData = string;

export interface ListBatchesParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
  /** Only batches whose name or correlation id contains this text, in any case, or with this id. The last 8 digits of an id suffice, with or without `#` */
  search?: string;
  /** Only batches with jobs of this upstream */
  upstream?: string;
  /**
   * Only batches that the API key with this `id` has submitted, even if that key is deleted
   * @pattern ^(?:[\da-fA-F-]{36}|bootstrap)$
   */
  api_key_id?: string;
  /** Only the batch that was submitted with this `Idempotency-Key` header, also while its stream goes on. Give the key without the quotes of the header */
  idempotency_key?: string;
  /** false: leaves out the batches that are callbacks. Default: true */
  callbacks?: "true" | "false";
  /** Only batches in this state. `unfinished`: `incomplete` or `processing`. `with_failures`: a failed or expired job was not replaced, or the condition is `completed_with_failures` */
  state?: "unfinished" | "with_failures" | "completed" | "cancelled";
}

/** A page of batches */
export interface ListBatchesData {
  /** The items of this page, in order */
  items: BatchSummary[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export interface SubmitBatchParams {
  /**
   * For streams (`application/x-ndjson`): the queue of lines that name none. Default: `default`
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  queue?: string;
  /** For streams (`application/x-ndjson`): what people call the batch. It affects outages like `name` in a JSON body. A stream that is sent again keeps its first name */
  name?: string;
  /** For streams (`application/x-ndjson`): your own id, stored with the batch and its jobs */
  correlation_id?: string;
  /** For streams (`application/x-ndjson`): as `derive_keys` of a batch */
  derive_keys?: "true" | "false" | "with_partition";
  /**
   * For streams (`application/x-ndjson`): as `callback.upstream` of a batch
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  callback_upstream?: string;
  /**
   * For streams (`application/x-ndjson`): as `callback.path` of a batch
   * @maxLength 8192
   */
  callback_path?: string;
  /**
   * For streams (`application/x-ndjson`): as `callback.events` of a batch, separated by commas
   * @pattern ^(ended|needs_action|ended_again)(,(ended|needs_action|ended_again)){0,2}$
   */
  callback_events?: string;
  /**
   * For streams (`application/x-ndjson`): default for all lines
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  upstream?: string;
  /** For streams (`application/x-ndjson`): default for all lines */
  method?: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /**
   * For streams (`application/x-ndjson`): default for all lines
   * @maxLength 8192
   */
  path?: string;
  /** For streams (`application/x-ndjson`): default for all lines */
  partition_key?: string;
  /**
   * For streams (`application/x-ndjson`): default for all lines
   * @min -32768
   * @max 32767
   */
  priority?: number;
  /**
   * For streams (`application/x-ndjson`): default for all lines
   * @format date-time
   */
  run_at?: string;
  /**
   * For streams (`application/x-ndjson`): default for all lines
   * @format date-time
   */
  expires_at?: string;
  /**
   * For streams (`application/x-ndjson`): default for all lines
   * @min 1
   * @max 2147483647
   */
  cost?: number;
  /**
   * For streams (`application/x-ndjson`): default for all lines
   * @min 1
   * @max 1000
   */
  max_attempts?: number;
  /**
   * For streams (`application/x-ndjson`): default for all lines
   * @min 1
   * @max 7200000
   */
  timeout_ms?: number;
  /**
   * For streams (`application/x-ndjson`): default for all lines
   * @pattern ^[\x21-\x7e](?:[\x20-\x7e]{0,253}[\x21-\x7e])?$
   */
  payload_version?: string;
  /** true: return the expected verdicts, and store nothing. For JSON batches */
  dry_run?: "true" | "false";
}

/** For a dry run: the expected result, always a `DryRunAnswer`. Nothing is stored */
export type SubmitBatchData = DryRunAnswer | BatchAnswer;

export interface CancelBatchParams {
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

export type CancelBatchData = BatchProgress;

export interface ResumeBatchParams {
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

export type ResumeBatchData = BatchProgress;

export interface CloseBatchParams {
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

export type CloseBatchData = BatchProgress;

export interface ListDeadLettersParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
  /** Only jobs in this state */
  state?: "failed" | "held";
  /** Only jobs with this `reason`, as `attempts_exhausted` or `outcome_unknown` */
  reason?: string;
  /** Only jobs of this upstream */
  upstream?: string;
  /** Only jobs of this queue */
  queue?: string;
  /**
   * Only jobs that this batch created
   * @format uuid
   */
  batch_id?: string;
  /**
   * Only the jobs of this pack, as `pack_id` of an attempt names it
   * @format uuid
   */
  pack_id?: string;
  /**
   * Only jobs that ended or became held at or after this time, such as `2026-12-01T12:00:00Z`
   * @format date-time
   */
  ended_since?: string;
  /**
   * Only jobs that ended or became held before this time
   * @format date-time
   */
  ended_until?: string;
  /**
   * Only jobs whose last response had this HTTP status
   * @min 100
   * @max 999
   */
  status?: number;
  /** Only jobs with this `in_doubt`: a call may have taken effect, and nothing has decided it */
  in_doubt?: boolean;
}

/** A page of jobs */
export interface ListDeadLettersData {
  /** The items of this page, in order */
  items: JobSummary[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export type GroupDeadLettersData = FailureGroups;

export type RedriveDeadLettersData = Redriven;

export type DismissDeadLettersData = Dismissed;

export interface GroupBatchFailuresParams {
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

export type GroupBatchFailuresData = FailureGroups;

export type RetryBatchPayload = {
  /**
   * Which failures of the batch; empty: all
   * @default {}
   */
  filter?: {
    /** Only jobs in this state */
    state?: "failed" | "cancelled" | "expired" | "held";
    /** Only jobs with this `reason` */
    reason?: string;
    /**
     * Only jobs whose last response had this HTTP status
     * @min 100
     * @max 999
     */
    status?: number;
    /** Only jobs of this upstream */
    upstream?: string;
    /**
     * Only jobs in the same group of failures as this job, such as the `job_id` of a group. 404 if the job is not a failure now
     * @format uuid
     */
    like_job?: string;
    /**
     * Only the jobs of this pack, as `pack_id` of an attempt names it
     * @format uuid
     */
    pack_id?: string;
    /** Only jobs with this `in_doubt`. A retry with true can apply their calls twice */
    in_doubt?: boolean;
    /**
     * Only jobs that ended or became held at or after this time, such as `2026-12-01T12:00:00Z`
     * @format date-time
     */
    ended_since?: string;
    /**
     * Only jobs that ended or became held before this time
     * @format date-time
     */
    ended_until?: string;
  };
  /**
   * Only count
   * @default false
   */
  dry_run?: boolean;
  /** Let the upstream's `lookups` decide: a found record ends the job, a proven absence sends its call, and any other result holds it. Takes only jobs in doubt that get a lookup */
  look_only?: boolean;
} | null;

export interface RetryBatchParams {
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

export type RetryBatchData = BatchRetried;

export type DismissBatchPayload = {
  /**
   * Which failures of the batch; empty: all
   * @default {}
   */
  filter?: {
    /** Only jobs in this state */
    state?: "failed" | "cancelled" | "expired" | "held";
    /** Only jobs with this `reason` */
    reason?: string;
    /**
     * Only jobs whose last response had this HTTP status
     * @min 100
     * @max 999
     */
    status?: number;
    /** Only jobs of this upstream */
    upstream?: string;
    /**
     * Only jobs in the same group of failures as this job, such as the `job_id` of a group. 404 if the job is not a failure now
     * @format uuid
     */
    like_job?: string;
    /**
     * Only the jobs of this pack, as `pack_id` of an attempt names it
     * @format uuid
     */
    pack_id?: string;
    /** Only jobs with this `in_doubt`. A retry with true can apply their calls twice */
    in_doubt?: boolean;
    /**
     * Only jobs that ended or became held at or after this time, such as `2026-12-01T12:00:00Z`
     * @format date-time
     */
    ended_since?: string;
    /**
     * Only jobs that ended or became held before this time
     * @format date-time
     */
    ended_until?: string;
  };
  /**
   * Only count
   * @default false
   */
  dry_run?: boolean;
} | null;

export interface DismissBatchParams {
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

export type DismissBatchData = Dismissed;

export type JudgeBatchPayload = {
  /**
   * Only count
   * @default false
   */
  dry_run?: boolean;
} | null;

export interface JudgeBatchParams {
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

export type JudgeBatchData = BatchJudged;

export interface GetBatchFileInfoParams {
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

/** The file, if there is one */
export interface GetBatchFileInfoData {
  /** null: the batch has no file */
  file: BatchFile | null;
}

export interface GetBatchFileParams {
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

/** @format binary */
export type GetBatchFileData = File;

/** @format binary */
export type PutBatchFilePayload = File;

export interface PutBatchFileParams {
  /**
   * The name of the file. Default: `table`
   * @minLength 1
   * @maxLength 510
   */
  name?: string;
  /**
   * The row with the names of the columns, from 1
   * @min 1
   * @max 999999999
   */
  header_row?: number;
  /**
   * The sheet of a workbook, by its name or its number
   * @minLength 1
   * @maxLength 255
   */
  sheet?: string;
  /**
   * The separator of a CSV file
   * @minLength 1
   * @maxLength 3
   */
  delimiter?: string;
  /**
   * The encoding of a CSV file
   * @minLength 1
   * @maxLength 40
   */
  encoding?: string;
  /** The columns that a download adds: `name=/json/pointer` or `name=header:location`. Can be repeated */
  add?: string | string[];
  /** `visible`: hidden rows have no item */
  rows?: "visible" | "all";
  /** The table is a result: a download updates its columns, or keeps them and adds new ones */
  result?: "update" | "keep";
  /**
   * The method of the calls, if the table is a result
   * @minLength 1
   * @maxLength 10
   */
  method?: string;
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

/** The file is stored */
export interface PutBatchFileData {
  /** null: the batch has no file */
  file: BatchFile | null;
}

export interface GetJobParams {
  /**
   * Only so many `attempts`, the last ones. Default: all
   * @min 1
   * @max 1000
   */
  last_attempts?: number;
  /** Id of the job, from the verdict on its item */
  jobId: string;
}

export type GetJobData = Job;

export interface ListJobsParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
  /**
   * Only jobs whose id ends with these 8 digits, with or without `#`
   * @pattern ^#?[0-9a-fA-F]{8}$
   */
  short_id?: string;
  /** Only jobs in this state */
  state?:
    | "scheduled"
    | "ready"
    | "running"
    | "succeeded"
    | "failed"
    | "held"
    | "cancelled"
    | "expired";
  /** Only jobs with this `reason`, such as `attempts_exhausted` */
  reason?: string;
  /** Only jobs with this `in_doubt`: a call may have taken effect, and nothing has decided it */
  in_doubt?: boolean;
  /** Only jobs of this queue */
  queue?: string;
  /** Only jobs of this upstream */
  upstream?: string;
  /**
   * Only jobs that this batch created
   * @format uuid
   */
  batch_id?: string;
  /** Only jobs with this key. Several jobs match if the key expired and was used again */
  idempotency_key?: string;
  /** Only jobs of batches with this correlation id */
  correlation_id?: string;
  /**
   * Only jobs whose last call got this HTTP status
   * @min 100
   * @max 599
   */
  status?: number;
  /** Only jobs with this partition key */
  partition_key?: string;
  /**
   * Only jobs whose `path` contains this text. Case matters, and no character is a wildcard
   * @minLength 1
   */
  path_contains?: string;
  /**
   * Only jobs with this label, or with this text after its first `: `. `H-6` finds `row 7: H-6`
   * @minLength 1
   */
  label?: string;
  /** Only jobs with this ordering key */
  ordering_key?: string;
  /**
   * Only jobs whose `metadata` has all members of this JSON object, such as `{"customer":17}`
   * @maxLength 4096
   */
  metadata?: string;
  /**
   * Only the jobs of this pack, as `pack_id` of an attempt names it
   * @format uuid
   */
  pack_id?: string;
  /**
   * Only jobs created at or after this time, such as `2026-12-01T00:00:00Z`
   * @format date-time
   */
  since?: string;
  /**
   * Only jobs created before this time
   * @format date-time
   */
  until?: string;
  /**
   * Only jobs that ended or became held at or after this time, such as `2026-12-01T12:00:00Z`
   * @format date-time
   */
  ended_since?: string;
  /**
   * Only jobs that ended or became held before this time
   * @format date-time
   */
  ended_until?: string;
  /**
   * Only jobs in the same group of failures as this job, such as the `job_id` of a group. 404 if the job is not a failure now
   * @format uuid
   */
  like_job?: string;
}

/** A page of jobs */
export interface ListJobsData {
  /** The items of this page, in order */
  items: JobSummary[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

export interface ExplainJobParams {
  /** Id of the job, from the verdict on its item */
  jobId: string;
}

export type ExplainJobData = Explanation;

export interface CancelJobParams {
  /** Id of the job, from the verdict on its item */
  jobId: string;
}

export type CancelJobData = Job;

export type RetryJobPayload = {
  /** Let the upstream's `lookups` decide: a found record ends the job, a proven absence sends its call, and any other result holds it. Takes only jobs in doubt that get a lookup */
  look_only?: boolean;
  /**
   * Send a new idempotency key, for an API that replays the errors it has stored under the old one. Refused while the outcome of a call is not known, unless the latest call got a stored error other than a 409
   * @default false
   */
  fresh_key?: boolean;
} | null;

export interface RetryJobParams {
  /** Id of the job, from the verdict on its item */
  jobId: string;
}

export type RetryJobData = Job;

export type DismissJobPayload = {
  /**
   * Only count
   * @default false
   */
  dry_run?: boolean;
} | null;

export interface DismissJobParams {
  /** Id of the job, from the verdict on its item */
  jobId: string;
}

export type DismissJobData = DismissedJob;

export type CancelJobsData = JobsChanged;

export type RetryJobsData = JobsChanged;

export type DismissJobsData = JobsChanged;

export type EraseJobsData = JobsChanged;

export interface ExportAnswersParams {
  /** Only jobs in this state */
  state?:
    | "scheduled"
    | "ready"
    | "running"
    | "succeeded"
    | "failed"
    | "held"
    | "cancelled"
    | "expired";
  /**
   * Only responses with this HTTP status
   * @min 100
   * @max 599
   */
  status?: number;
  /**
   * Only items after the one with this `index`
   * @min 0
   * @max 2147483647
   */
  after?: number;
  /** true: lines come as jobs end, until the batch ends */
  follow?: "true" | "false";
  /** With `follow=true`: the `cursor` of the last line that was received */
  cursor?: string;
  /** Columns of the table, separated by commas: members of the lines, headers like `header:location`, or JSON pointers into the body, like `/data/id`. At most 200 columns, of which three may contain the same value. Default: `idempotency_key,state,status,reason,message` */
  fields?: string;
  /** true: the table begins with a byte order mark, and its rows end with CRLF */
  excel?: "true" | "false";
  /** Id of the batch, from the response to its submission */
  batchId: string;
}

export type ExportAnswersData = string;

export interface GetAnswerParams {
  /** Id of the job, from the verdict on its item */
  jobId: string;
}

export type GetAnswerData = string;

export interface ListResultsParams {
  /** A `next_cursor`, the `cursor` of a result, or `now` for the end of the feed. Default: the oldest result */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
  /**
   * Seconds to wait if there is no result yet
   * @min 0
   * @max 30
   */
  wait?: number;
  /**
   * Only results of this upstream
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  upstream?: string;
  /**
   * Only results of this queue
   * @pattern ^[a-z0-9][a-z0-9._-]{0,62}$
   */
  queue?: string;
}

export type ListResultsData = ResultPage;

export interface GetReceiptParams {
  /** The idempotency key */
  key: string;
}

export type GetReceiptData = Receipt;

export type PutReceiptPayload = EvidenceInput | null;

export interface PutReceiptParams {
  /** The idempotency key */
  key: string;
}

export type PutReceiptData = Receipt;

export interface GetReceiptByPathParams {
  /** The idempotency key, percent-encoded */
  key: string;
}

export type GetReceiptByPathData = Receipt;

export type PutReceiptByPathPayload = EvidenceInput | null;

export interface PutReceiptByPathParams {
  /** The idempotency key, percent-encoded */
  key: string;
}

export type PutReceiptByPathData = Receipt;

export interface LookUpReceiptsPayload {
  /**
   * The keys to look up
   * @maxItems 1000
   */
  keys: string[];
}

/** In the order of the keys */
export interface LookUpReceiptsData {
  /** One for each key, in their order */
  items: (
    | Receipt
    | {
        /** The key that identifies the call */
        idempotency_key: string;
        /** No job has this key, or the key was forgotten */
        state: "unknown_key";
        /** The newest rejected item with the key that was asked for. Absent if there is none, or a job has the key */
        rejection?: {
          /**
           * The batch that has rejected the item
           * @format uuid
           */
          batch_id: string;
          /** Position of the item in that batch, from 0 */
          index: number;
          /** Its errors in one line, for people */
          message: string;
          /** Its errors, as in its verdict */
          errors: {
            /** JSON pointer (RFC 6901) into the request; absent if the error concerns the whole request */
            pointer?: string;
            /** Stable, for programs */
            code: string;
            /** For people */
            message: string;
          }[];
        };
      }
  )[];
}

export interface ListCallsParams {
  /** `next_cursor` of the page before */
  cursor?: string;
  /**
   * Maximum number of items per page
   * @min 1
   * @max 1000
   */
  limit?: number;
  /** Only calls to this upstream */
  upstream: string;
  /** Only calls whose key is this text and then ASCII. The rows of a table have `row-` */
  key_prefix: string;
  /** Only calls with this partition key. Default: only calls without one */
  partition_key?: string;
  /** Only calls whose path starts with this text */
  path_prefix?: string;
  /** Only calls with this method */
  method?: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** The name for `in_named_batch` */
  batch_name?: string;
  /**
   * List the calls without `key_prefix` instead, from a minute before this time, except GETs
   * @format date-time
   */
  others_since?: string;
}

/** A page of calls */
export interface ListCallsData {
  /** The items of this page, in order */
  items: ListedCall[];
  /** Pass it as `cursor` for the next page; null: there is none */
  next_cursor: string | null;
}

/** All records of the tenant */
export interface ListRunsData {
  /** The newest first */
  runs: RunRecord[];
}

export type RecordRunData = RunRecord;

export interface LiveGetParams {
  /** Name of the upstream */
  upstream: string;
  /** Appended to `base_url`; it may have slashes */
  path: string;
}

/** @format binary */
export type LiveGetData = File;

/** @format binary */
export type LivePostPayload = File;

export interface LivePostParams {
  /** Name of the upstream */
  upstream: string;
  /** Appended to `base_url`; it may have slashes */
  path: string;
}

/** @format binary */
export type LivePostData = File;

/** @format binary */
export type LivePutPayload = File;

export interface LivePutParams {
  /** Name of the upstream */
  upstream: string;
  /** Appended to `base_url`; it may have slashes */
  path: string;
}

/** @format binary */
export type LivePutData = File;

/** @format binary */
export type LivePatchPayload = File;

export interface LivePatchParams {
  /** Name of the upstream */
  upstream: string;
  /** Appended to `base_url`; it may have slashes */
  path: string;
}

/** @format binary */
export type LivePatchData = File;

export interface LiveDeleteParams {
  /** Name of the upstream */
  upstream: string;
  /** Appended to `base_url`; it may have slashes */
  path: string;
}

/** @format binary */
export type LiveDeleteData = File;
