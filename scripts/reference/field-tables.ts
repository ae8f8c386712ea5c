/** Turns the JSON schema of an object into a table of its fields, and one further table for each object inside it. */
import { code, table } from './markdown.ts';

export interface Schema {
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly default?: unknown;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly format?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly exclusiveMinimum?: number;
  readonly exclusiveMaximum?: number;
  readonly maxLength?: number;
  readonly maxItems?: number;
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly required?: readonly string[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
}

/** What the schema cannot say about a field. */
export interface FieldNote {
  /** The page of the manual that explains the topic. */
  readonly page?: string;
  /** Replaces the schema's default, for a field that is required in some situations. */
  readonly default?: string;
  /** The heading of a table that already has the field's own fields. */
  readonly table?: string;
}

/** By the field's path, such as `retry.for_s`. */
export type FieldNotes = Readonly<Record<string, FieldNote>>;

export function fieldTables(schema: Schema, notes: FieldNotes = {}, prefix = ''): string[] {
  const fields = Object.entries(schema.properties ?? {}).map(([name, field]) => {
    const path = `${prefix}${name}`;
    const note = notes[path] ?? {};
    return { name, field, path, note, inner: note.table === undefined ? findObject(field) : undefined };
  });
  const rows = fields.map(({ name, field, path, note, inner }) => {
    const heading = inner === undefined ? note.table : path;
    const values = describeValues(field);
    const { meaning, statedDefault } = splitDefault(field);
    const schemaDefault = 'default' in field && !isFilledObject(field.default) ? show(field.default) : undefined;
    const isRequired = schema.required?.includes(name);
    return [
      code(name),
      heading === undefined ? values : values.replace(/objects?/, `[$&](#${heading.replaceAll('.', '')})`),
      note.default ?? (isRequired ? 'required' : (statedDefault ?? schemaDefault ?? '')),
      note.page === undefined ? meaning : `${meaning}. [More](${note.page})`,
    ];
  });
  return [
    table(['field', 'values', 'default', 'meaning'], rows),
    ...fields.flatMap(({ path, inner }) =>
      inner === undefined ? [] : [`### ${code(path)}`, ...fieldTables(inner, notes, `${path}.`)],
    ),
  ];
}

/** The forms that a value can have. */
export function listCases(schema: Schema): Schema[] {
  const cases = schema.anyOf ?? schema.oneOf;
  if (cases !== undefined) return cases.flatMap(listCases);
  return Array.isArray(schema.type) ? schema.type.map((type) => ({ ...schema, type })) : [schema];
}

/** The object with named fields that a field holds: directly, in a list, or as the values of a map. */
function findObject(schema: Schema): Schema | undefined {
  const found = listCases(schema).map((each) => {
    if (each.properties !== undefined) return each;
    const element = each.items ?? each.additionalProperties;
    return typeof element === 'object' ? findObject(element) : undefined;
  });
  return found.find((each) => each !== undefined);
}

/** An object with default members. Their own table shows them. */
function isFilledObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && Object.keys(value).length > 0;
}

/** A description can end with its default, if that is no plain value: "Default: the upstream's". */
function splitDefault(field: Schema): { meaning: string; statedDefault: string | undefined } {
  const description = field.description ?? listCases(field).find((each) => each.description)?.description;
  if (description === undefined) throw new Error(`a field has no description: ${JSON.stringify(field)}`);
  const [, before, statedDefault] = /^(.+)\. Default: ([^.]{1,45})$/.exec(description) ?? [];
  return { meaning: linkPages(before ?? description), statedDefault };
}

/** A description names a page by its path, because editors and the OpenAPI document show it too. */
function linkPages(text: string): string {
  return text.replace(/\bdocs\/(\w+\/([\w-]+\.md)[#\w-]*)/g, '[$2](../$1)');
}

function describeValues(schema: Schema): string {
  return [...new Set(listCases(schema).map(describeCase))].join(', or ');
}

function describeCase(schema: Schema): string {
  if (schema.type === 'null') return 'null';
  if ('const' in schema) return show(schema.const);
  if (schema.enum !== undefined) return schema.enum.map(show).join(', ');
  switch (schema.type) {
    case 'integer':
    case 'number':
      return `${schema.type}${describeRange(schema)}`;
    case 'string':
      if (schema.format !== undefined) return schema.format;
      return schema.maxLength === undefined ? 'string' : `string of up to ${count(schema.maxLength)} characters`;
    case 'array':
      return `list${schema.maxItems === undefined ? '' : ` of up to ${count(schema.maxItems)}`}: ${describeValues(schema.items ?? {})}`;
    default:
      return String(schema.type ?? 'any JSON');
  }
}

function describeRange({ minimum, maximum, exclusiveMinimum, exclusiveMaximum }: Schema): string {
  const bounds = { from: minimum, above: exclusiveMinimum, to: maximum, 'to below': exclusiveMaximum };
  return Object.entries(bounds)
    .filter((bound): bound is [string, number] => Math.abs(bound[1] ?? Infinity) < Number.MAX_SAFE_INTEGER)
    .map(([word, value]) => ` ${word} ${count(value)}`)
    .join('');
}

function count(value: number): string {
  return value.toLocaleString('en');
}

function show(value: unknown): string {
  return code(JSON.stringify(value));
}
