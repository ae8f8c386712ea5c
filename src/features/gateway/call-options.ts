/** Reads the options of a live call from its `Sluice-*` headers. They mean what the fields of an item mean. */
import { isUtf8 } from 'node:buffer';
import type { IncomingHttpHeaders } from 'node:http';
import { z } from 'zod';
import { keyIssue } from '../../engine/decisions/items/idempotency.ts';
import { defaultQueue } from '../../engine/decisions/items/submission.ts';
import type { LiveCall } from '../../engine/io/live/ticket.ts';
import { largestCost } from '../../engine/model/definitions/costs.ts';
import { definitionName } from '../../engine/model/definitions/field-forms.ts';
import { tenantHeaderSchema } from '../../http/tenant-header.ts';
import { type Issue, ProblemError } from '../../system/errors.ts';
import { checkShape, issuesInWords } from '../../system/json/schema-issues.ts';
import { nearName } from '../../system/near-name.ts';

export type CallOptions = Pick<LiveCall, 'queue' | 'partitionKey' | 'cost' | 'costs' | 'waitMs'>;

const defaultWaitSeconds = 30;
/** Below the 300 s that Node's fetch waits for the headers of a response. */
const maxWaitSeconds = 240;
const prefix = 'sluice-';

export const optionHeaders = z.object({
  'sluice-partition-key': z
    .string()
    .refine((text) => keyIssue(decoded(text)) === null, {
      error: ({ input }) => keyIssue(decoded(String(input))) ?? '',
    })
    .optional()
    .describe('A label for counting quota, or the name of an account, in UTF-8'),
  'sluice-queue': definitionName.optional().describe('The queue in which the call takes its turn. Default: `default`'),
  'sluice-cost': z
    .string()
    .refine(
      (text) => parseCosts(text) !== null,
      `must be a cost from 1 to ${largestCost}, costs by rate limit, or both, such as "2, tokens=1800"`,
    )
    .optional()
    .describe(
      'The cost of the call under limits that estimate none, costs by rate limit, or both: `2, tokens=1800`. Default: 1',
    ),
  'sluice-wait': z
    .string()
    .refine(
      (text) => /^\d+(\.\d+)?$/.test(text) && Number(text) <= maxWaitSeconds,
      `must be a number of seconds from 0 to ${maxWaitSeconds}`,
    )
    .optional()
    .describe(
      `The seconds that the call may wait for its start, up to ${maxWaitSeconds}. Default: ${defaultWaitSeconds}`,
    ),
  ...tenantHeaderSchema.shape,
});

/** Throws ProblemError `invalid_request`. */
export function readOptions(headers: IncomingHttpHeaders): CallOptions {
  const { value, issues = [] } = checkShape(optionHeaders, headers, '/headers');
  const errors = [...issues, ...Object.keys(headers).flatMap(misspelling)];
  if (value === undefined || errors.length > 0) {
    throw new ProblemError('invalid_request', `the headers: ${issuesInWords(errors)}`, { errors });
  }
  return {
    queue: value['sluice-queue'] ?? defaultQueue,
    partitionKey: partitionKeyOf(headers),
    waitMs: Math.round(Number(value['sluice-wait'] ?? defaultWaitSeconds) * 1000),
    ...parseCosts(value['sluice-cost'] ?? '1')!,
  };
}

export function partitionKeyOf({ 'sluice-partition-key': key }: IncomingHttpHeaders): string | null {
  return key === undefined ? null : decoded(String(key));
}

/** A misnamed partition key would send the call with the wrong credentials. Other `Sluice-*` headers, such as a job's, are ignored. */
function misspelling(name: string): Issue[] {
  if (!name.startsWith(prefix) || Object.hasOwn(optionHeaders.shape, name)) return [];
  const options = Object.keys(optionHeaders.shape).map((option) => option.slice(prefix.length));
  const near = name === 'sluice-account' ? 'partition-key' : nearName(name.slice(prefix.length), options);
  if (near === undefined) return [];
  const meant = `${prefix}${near}`.replace(/\b[a-z]/g, (letter) => letter.toUpperCase());
  const message = `there is no option ${name} (did you mean "${meant}"?)`;
  return [{ pointer: `/headers/${name}`, code: 'unknown_field', message }];
}

/** Node reads header bytes as Latin-1. */
function decoded(header: string): string {
  const bytes = Buffer.from(header, 'latin1');
  return isUtf8(bytes) ? bytes.toString('utf8') : header;
}

/** null: the text is not valid. */
function parseCosts(text: string): Pick<CallOptions, 'cost' | 'costs'> | null {
  const byLimit = new Map<string, number>();
  for (const part of text.split(',')) {
    const [, limit = '', digits] = /^(?:([a-z0-9][a-z0-9._-]{0,62})=)?([1-9]\d*)$/.exec(part.trim()) ?? [];
    if (digits === undefined || Number(digits) > largestCost || byLimit.has(limit) || byLimit.size > 32) return null;
    byLimit.set(limit, Number(digits));
  }
  const cost = byLimit.get('') ?? 1;
  byLimit.delete('');
  return { cost, costs: byLimit.size === 0 ? null : Object.fromEntries(byLimit) };
}
