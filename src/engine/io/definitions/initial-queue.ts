/** The queue that `migrate` creates in a database that lacks it. */
import { defaultQueue } from '../../decisions/items/submission.ts';
import { queueSchema } from '../../model/definitions/definitions.ts';

export const initialQueue = { name: defaultQueue, definition: queueSchema.parse({}) };
