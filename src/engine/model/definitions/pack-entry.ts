/**
 * The schema of an entry in an upstream's `packs`. It describes a bulk endpoint, so that several jobs can share a pack.
 *
 * For example, with `"path": "/bulk"`, `"items": "/records"` and `"max_items": 100`, Sluice joins the `records` of up
 * to 100 jobs into one body. `results` says where the response reports on each element: for example, that an id in the
 * list `/errors` fails its job. `sql/jobs/pack-entries.sql` reads the same entries, so that a claim can decide which
 * jobs share a call.
 */
import { z } from 'zod';
import { jsonPointerOrRootSchema } from '../../../system/json/pointer-schemas.ts';
import { storableTextSchema } from '../../../system/storable-text.ts';
import { ruleSchema } from './rule.ts';

/** The most that a known API takes in one call. */
const maxItems = 2_048;
/** What one claim may hold in memory. */
const maxBytes = 16_777_216;
/** More than any known API needs. Each job is compared with the entries, and each element with the rules. */
const maxEntries = 50;
const maxLists = 10;
const maxRules = 20;
const maxEchoes = 10;

const statuses = z.array(z.int().min(200).max(599)).min(1).max(100);
const then = z.enum(['success', 'fail', 'retry', 'throttle', 'hold', 'split']);
const { body, retry_after, retry_after_ms } = ruleSchema.shape;

const elementRuleSchema = z.strictObject({
  body: body.unwrap().describe('Conditions on one element, as in a rule of the upstream'),
  then: then.describe('What an element that meets all conditions means'),
  retry_after,
  retry_after_ms,
});

const resultListSchema = z
  .strictObject({
    list: jsonPointerOrRootSchema.describe('Points to an array in the response. `""` is the whole body'),
    key: jsonPointerOrRootSchema
      .optional()
      .describe(
        "Points to the value in an element that repeats the job's `key`. A segment `*` matches any member or index",
      ),
    request_key: jsonPointerOrRootSchema
      .optional()
      .describe("Points to the value in the job's element that `key` repeats. Default: the `key` of the entry"),
    index: jsonPointerOrRootSchema
      .optional()
      .describe(
        "Points to the job's position in the request, from 0. Without `key` and `index`, an element has the position of its job",
      ),
    echoes: z
      .array(jsonPointerOrRootSchema)
      .min(1)
      .max(maxEchoes)
      .optional()
      .describe(
        "For a list by position: pointers to values that a result repeats from its job's element. If a result has another job's value, all jobs are in doubt",
      ),
    then: then.describe(
      'What an element means. `retry`, `throttle` and `split` say that the API has not applied it. `split` sends it in a smaller pack, and fails a job that was alone',
    ),
    rules: z.array(elementRuleSchema).max(maxRules).optional().describe('The first rule that matches wins over `then`'),
  })
  .refine(({ key, index }) => key === undefined || index === undefined, {
    path: ['index'],
    message: 'is not allowed together with key',
  })
  .refine(({ key, request_key }) => request_key === undefined || key !== undefined, {
    path: ['request_key'],
    message: 'needs a key in the same list',
  })
  .refine((list) => list.echoes === undefined || isByPosition(list), {
    path: ['echoes'],
    message: 'is only for a list by position, which has no key and no index',
  });

export const pathPatternSchema = storableTextSchema
  .max(200)
  .regex(/^\/[^?#\s]*$/, 'must start with / and have no query');

export const packEntrySchema = z
  .strictObject({
    method: z.enum(['POST', 'PUT', 'PATCH', 'DELETE']).describe('The method of the bulk endpoint'),
    path: pathPatternSchema.describe(
      "The job's whole path, without its query. `*` matches any text within one segment",
    ),
    items: jsonPointerOrRootSchema.describe(
      'Points to the array in `body`; `""` is the whole body. A job can share a call if the array has one element',
    ),
    max_items: z.int().min(1).max(maxItems).describe('The most elements in one call'),
    max_bytes: z
      .int()
      .min(1)
      .max(maxBytes)
      .default(1_000_000)
      .describe('The longest body of a call with several elements'),
    key: jsonPointerOrRootSchema
      .optional()
      .describe('Points to the text or number that identifies an element. No call has the same value twice'),
    without_key: z
      .literal('alone')
      .optional()
      .describe('An item whose element has no value at `key` is an ordinary call. Default: it is rejected'),
    repeatable: z
      .boolean()
      .default(false)
      .describe('An element does no harm if the API gets it twice, as with an upsert'),
    statuses: statuses.optional().describe('The statuses at which `results` decides. Default: any 2xx'),
    results: z
      .array(resultListSchema)
      .max(maxLists)
      .default([])
      .describe('The lists in the response that have the results of the elements'),
    unlisted: z.literal('success').optional().describe('A job that no list names succeeds. Default: it is in doubt'),
    split_on: z
      .array(z.int().min(200).max(599))
      .max(100)
      .default([])
      .describe(
        'Statuses with which the API refuses the whole call and applies nothing. Sluice then sends smaller packs, as it does after a 413',
      ),
  })
  .superRefine(({ key, results, unlisted }, context) => {
    if (results.length === 0 && unlisted === undefined) {
      const message = 'must have a list. If the API reports no result for each element, set "unlisted": "success"';
      context.addIssue({ code: 'custom', path: ['results'], message });
    }
    if (key === undefined && results.some((list) => list.key !== undefined)) {
      context.addIssue({ code: 'custom', path: ['key'], message: 'is required, because a list in results has a key' });
    }
  });

export const packsSchema = z.array(packEntrySchema).max(maxEntries);

export type PackEntry = z.output<typeof packEntrySchema>;
export type ResultList = PackEntry['results'][number];

/** Whether `results` decides a response with this status. */
export function listsDecideAt({ statuses }: PackEntry, status: number): boolean {
  return statuses?.includes(status) ?? (status >= 200 && status <= 299);
}

export function isByPosition({ key, index }: { readonly key?: unknown; readonly index?: unknown }): boolean {
  return key === undefined && index === undefined;
}
