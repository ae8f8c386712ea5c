/**
 * The form of a value is checked when it is given, and never when it is read or shown. Otherwise, a library that becomes stricter
 * about URLs would make stored values unreadable. This file derives the schema for reading from the one for giving.
 */
import { z } from 'zod';

const derived = new WeakMap<z.core.$ZodType, z.core.$ZodType>();

/** The schema with its members, types, choices and defaults, but without formats, bounds and refinements. */
export function withoutChecks<S extends z.core.$ZodType>(schema: S): S {
  return derived.getOrInsertComputed(schema, derive) as S;
}

function derive(schema: z.core.$ZodType): z.core.$ZodType {
  const { def } = schema._zod;
  // zod counts `overwrite` among the checks.
  const checks = def.checks?.filter((check) => check._zod.def.check === 'overwrite') ?? [];
  // A format, such as `url` or `int`, is a class of its own.
  const plain = def.type === 'string' ? z.string() : def.type === 'number' ? z.number() : schema;
  return z.clone(plain, z.util.mergeDefs(plain._zod.def, { checks }, partsWithoutChecks(schema)));
}

function partsWithoutChecks(schema: z.core.$ZodType): object {
  if (schema instanceof z.ZodObject) {
    const members = Object.entries(schema.shape).map(([name, member]) => [name, withoutChecks(member)]);
    return { shape: Object.fromEntries(members) };
  }
  if (schema instanceof z.ZodArray) return { element: withoutChecks(schema.element) };
  if (schema instanceof z.ZodUnion) return { options: schema.options.map(withoutChecks) };
  if (schema instanceof z.ZodRecord) {
    return { keyType: withoutChecks(schema.keyType), valueType: withoutChecks(schema.valueType) };
  }
  const isWrapper =
    schema instanceof z.ZodOptional || schema instanceof z.ZodNullable || schema instanceof z.ZodDefault;
  return isWrapper ? { innerType: withoutChecks(schema.def.innerType) } : {};
}
