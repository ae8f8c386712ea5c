/**
 * All that can be wrong, with one row for each kind: what the owner of a batch sees in its poll, what an operator sees
 * in the overview and the alerts, and what the next step is. No other file decides whether a problem needs a person.
 *
 * For example, a quota has refused each call for an hour. That is a `spent_quota`. Both the poll and the overview show
 * it as `cooling`, and ask for a person. It raises no alert, because the jobs go on by themselves after the reset.
 */
import { unreadableRemedy } from '../../engine/decisions/definitions/read-stored.ts';
import { spentQuotaRemedy } from '../../engine/decisions/reports/remedies.ts';
import type { OverviewKind, PollKind } from './schemas.ts';

/**
 * - `acts`: the batch needs a step, so it concludes `action_required` unless other jobs go on.
 * - `is_asked`: a person has to do something, but no step at this batch does it. The conclusion does not change.
 * - `reads`: it only reports or warns.
 * - `by_step`: the step of its jobs decides (`outlookOfStep`).
 */
type Owner = 'acts' | 'is_asked' | 'reads' | 'by_step';

/** `is_alerted`: it counts in the gauges on which deploy/prometheus has its alerts. The others are as for the owner. */
type Operator = 'is_alerted' | 'is_asked' | 'reads';

export interface Row {
  /** Its `kind` in a poll. Absent: no poll lists it. */
  readonly poll?: readonly [kind: PollKind, owner: Owner];
  readonly overview?: readonly [kind: OverviewKind, operator: Operator];
  /** Absent: the step depends on the facts, so each such problem brings its own. */
  readonly step?: string;
}

const seeGroups = 'Each cause has its next step in GET /admin/dead-letter/groups';
const whyNoRetry = 'Later jobs of their ordering keys were sent, so a retry is refused.';

// biome-ignore format: a table
const rows = {
  // The service
  no_database:        { overview: ['database', 'is_alerted'], step: 'Check the database server and DATABASE_URL.' },
  disk_full:          { poll: ['service', 'is_asked'], overview: ['database', 'is_alerted'], step: 'Free up space on the database server. This notice ends 15 minutes after the last failed write.' },
  commits_hang:       { poll: ['service', 'is_asked'], overview: ['commits_hang', 'is_alerted'], step: 'Bring the synchronous standby back, or remove it from synchronous_standby_names and reload.' },
  outcomes_unwritten: { overview: ['unwritten_outcomes', 'is_alerted'], step: 'Keep the workers running, or these calls may be repeated. Their log says why PostgreSQL refuses.' },
  stale:              { overview: ['stale', 'is_alerted'], step: 'Look in PostgreSQL for statements that wait for a lock or a standby, and read the log of Sluice.' },
  no_workers:         { poll: ['no_workers', 'is_asked'], overview: ['no_workers', 'is_alerted'], step: 'Start a worker with "sluice serve".' },
  unreadable:         { poll: ['service', 'is_asked'], overview: ['unreadable_definition', 'is_alerted'], step: unreadableRemedy },
  lost_zone:          { poll: ['service', 'is_asked'], overview: ['unknown_time_zone', 'is_alerted'], step: 'Give the limit a time zone that PostgreSQL knows, such as America/New_York for US/Eastern, or install the missing zone on the database server.' },
  missed_permits:     { poll: ['service', 'is_asked'], overview: ['not_starting', 'is_alerted'], step: 'A permit lasts at most half the period of a rate limit. Give the limit a longer period if the API allows it, or move the workers closer to PostgreSQL.' },
  not_starting:       { overview: ['not_starting', 'is_alerted'], step: 'Worker slots are free: read the log of the workers.' },
  failover:           { overview: ['failover', 'reads'], step: 'Batches that were accepted just before may be lost, and calls may be repeated. Submit those batches again.' },
  closed_by_failover: { poll: ['cooling', 'is_asked'], overview: ['cooling', 'is_alerted'], step: 'Jobs wait because the database may have forgotten calls in a failover. The overview shows how to send them sooner.' },
  config_differs:     { overview: ['config_differs', 'reads'] },
  restored:           { poll: ['paused', 'acts'], overview: ['paused', 'is_alerted'], step: 'Jobs may have been sent since the backup. Submit the lost batches again, and then resume with a check of the unfinished jobs. After a planned move, send them without a check.' },
  paused:             { poll: ['paused', 'acts'], overview: ['paused', 'reads'] },

  // An API
  stop:               { poll: ['stopped', 'acts'], overview: ['stopped', 'is_alerted'] },
  questions_refused:  { poll: ['failing', 'acts'], overview: ['stopped', 'is_alerted'] },
  question_refused:   { poll: ['failing', 'is_asked'] },
  cannot_connect:     { poll: ['cannot_connect', 'is_asked'], overview: ['cannot_connect', 'is_alerted'] },
  token_delayed:      { overview: ['no_token', 'reads'], step: 'No action is needed. Sluice tries again, and jobs without a token wait.' },
  no_token:           { poll: ['cannot_connect', 'is_asked'], overview: ['no_token', 'is_alerted'] },
  outage:             { overview: ['cooling', 'reads'] },
  long_outage:        { poll: ['cooling', 'is_asked'], overview: ['cooling', 'is_alerted'] },
  cooldown:           { overview: ['cooling', 'reads'] },
  long_cooldown:      { poll: ['cooling', 'reads'], overview: ['cooling', 'reads'] },
  spent_quota:        { poll: ['cooling', 'acts'], overview: ['cooling', 'is_asked'], step: spentQuotaRemedy },
  quota_outage:       { poll: ['cooling', 'acts'], overview: ['cooling', 'is_alerted'], step: spentQuotaRemedy },
  slowed:             { overview: ['slowed', 'reads'] },
  live_refused:       { overview: ['live_refused', 'is_alerted'] },
  live_unauthorized:  { overview: ['live_refused', 'reads'] },
  callback_failing:   { overview: ['callback_failing', 'is_alerted'], step: 'Check the receiver, its credentials and its signing secret. Sluice repeats each callback for a day.' },

  // Jobs
  failing:            { poll: ['failing', 'reads'], overview: ['failing', 'reads'] },
  may_double:         { poll: ['failing', 'is_asked'] },
  only_failing:       { poll: ['failing', 'acts'] },
  behind_held:        { poll: ['order_blocked', 'acts'], overview: ['order_blocked', 'is_alerted'] },
  held:               { poll: ['held', 'by_step'], overview: ['held', 'is_alerted'], step: seeGroups },
  held_overtaken:     { overview: ['held', 'is_alerted'], step: `${whyNoRetry} They block their keys until you dismiss them.` },
  failed:             { poll: ['failed', 'by_step'], overview: ['failed', 'is_alerted'], step: seeGroups },
  failed_overtaken:   { overview: ['failed', 'is_alerted'], step: whyNoRetry },
  suspects:           { poll: ['suspect_successes', 'is_asked'], overview: ['suspect_successes', 'is_alerted'], step: seeGroups },
  cancelled:          { poll: ['cancelled', 'by_step'] },
  expired:            { poll: ['expired', 'by_step'] },
  replaced:           { poll: ['replaced', 'by_step'] },
  dismissed:          { poll: ['dismissed', 'by_step'] },
  deleted:            { poll: ['deleted', 'by_step'] },
  not_sent:           { poll: ['not_sent', 'by_step'] },

  // A batch
  sent_elsewhere:     { poll: ['not_sent', 'is_asked'] },
  not_accepted:       { poll: ['not_accepted', 'is_asked'] },
  accepted_since:     { poll: ['not_accepted', 'reads'] },
  stream_broken:      { poll: ['broken_stream', 'acts'] },
  stream_lost:        { poll: ['broken_stream', 'is_asked'] },
  stream_cancelled:   { poll: ['broken_stream', 'reads'], step: 'Sluice has closed it since.' },
  duplicates:         { poll: ['duplicates', 'reads'] },
  duplicates_stuck:   { poll: ['duplicates', 'acts'] },
} as const satisfies Record<string, Row>;

export type Kind = keyof typeof rows;

/** The kinds whose row has their step. */
export type KindWithStep = { [Each in Kind]: (typeof rows)[Each] extends { step: string } ? Each : never }[Kind];

export const catalogue: Readonly<Record<Kind, Row>> = rows;
