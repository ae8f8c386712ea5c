/**
 * Writes "this or null" as a list of types, such as `["integer", "null"]`. zod writes an `anyOf`, from which NSwag makes
 * an empty class. Where a list does not work, NSwag also reads a `oneOf`. All three forms allow the same values.
 */

interface Schema {
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly anyOf?: readonly Schema[];
}

/** A reference has no type of its own. Beside the other keywords, swagger-typescript-api drops the null of a list. */
const needOneOf = ['$ref', 'properties', 'enum', 'const'];

export function withTypeLists<Document>(document: Document): Document {
  return JSON.parse(JSON.stringify(document), (_name, value: Schema | null) =>
    value?.anyOf?.length === 2 && value.anyOf[1]?.type === 'null' ? mergeNull(value) : value,
  );
}

function mergeNull(union: Schema): object {
  const { anyOf = [], ...outer } = union;
  const inner = anyOf[0]!;
  if (needOneOf.some((keyword) => keyword in inner)) return { oneOf: anyOf, ...outer };
  if (typeof inner.type !== 'string') return union;
  const description = [...new Set([outer.description, inner.description])].filter(Boolean).join('. ');
  return {
    ...inner,
    ...outer,
    type: [inner.type, 'null'],
    ...(description !== '' && { description }),
  };
}
