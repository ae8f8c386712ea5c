/** What all lists have in common: `?cursor=&limit=`, and an answer of `{ items, next_cursor }`. */
import { z } from 'zod';

/** An HTTP status as a filter of jobs, which is easily mistaken for their state. */
export function httpStatusParameter(maximum = 599) {
  return integerParameter(100, maximum, ', an HTTP status. For the state of a job, use `state`, as in state=failed');
}

/** An integer as a query parameter. An empty text is no number (colinhacks/zod#5501), nor is `1e3`. */
export function integerParameter(minimum: number, maximum: number, advice = '') {
  return z
    .string()
    .transform((text, context) => {
      const value = /^-?\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
      if (value >= minimum && value <= maximum) return value;
      context.addIssue({ code: 'custom', message: `must be an integer from ${minimum} to ${maximum}${advice}` });
      return z.NEVER;
    })
    .meta({ type: 'integer', minimum, maximum });
}

export const listParameters = {
  cursor: z.string().optional().describe('`next_cursor` of the page before'),
  limit: integerParameter(1, 1000).default(100).describe('Maximum number of items per page'),
};

/** For lists whose filters may look through much to find little. */
export const shortPages =
  'Each page scans a limited number of rows. With a narrow filter, a page may have fewer items than `limit`, or none. Continue until `next_cursor` is null.';

export function listOf<T extends z.ZodType>(item: T) {
  return z.object({
    items: z.array(item).describe('The items of this page, in order'),
    next_cursor: z.string().nullable().describe('Pass it as `cursor` for the next page; null: there is none'),
  });
}
