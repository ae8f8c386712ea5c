/** Reads what is valid in a definition that may have errors, so that one wrong field does not hide the errors of the others. */
import type { z } from 'zod';
import { membersOf } from '../../../system/json/members.ts';

/** Returns the fields that are valid on their own, with defaults applied. */
export function soundFields<S extends z.ZodObject>(schema: S, definition: unknown): Partial<z.output<S>> {
  const sound: Record<string, unknown> = {};
  for (const [field, fieldSchema] of Object.entries(schema.shape)) {
    const { success, data } = (fieldSchema as z.ZodType).safeParse(membersOf(definition)[field]);
    if (success) sound[field] = data;
  }
  return sound as Partial<z.output<S>>;
}
