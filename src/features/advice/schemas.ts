/** The name of a next step in the API. */
import { z } from 'zod';

export const stepSchema = z
  .enum([
    'retry',
    'correct',
    'fresh_key',
    'replace',
    'resubmit',
    'search',
    'poll_again',
    'dismiss',
    'see_replacement',
    'correction_unsent',
    'none',
  ])
  .describe(
    'The step that `advice` describes. `correct`: fix the cause and retry, or replace the item. `search`: look for the record at the API before any retry. `none`: send nothing. Later releases may add steps',
  );

export const stepJobSchema = z
  .uuid()
  .optional()
  .describe('`step` is only for this job, which comes first in an ordering key. Another retry could overtake it');
