/** Finds the texts that PowerShell's ConvertTo-Json writes in place of data that nests deeper than its `-Depth`. */
// cspell:ignore Hashtable

/** A list becomes its elements with spaces between them. */
const typeName =
  /^System\.(?:Object\[\]|Collections\.(?:Hashtable|Specialized\.OrderedDictionary|Generic\.Dictionary`2\[\S+\]))(?:$| System\.)/;
const objectStart = /^@\{[\w .@-]+=/;

/** The path to the first such value; null: there is none. A longer text that only mentions one does not count. */
export function findFlattenedValue(value: unknown): string[] | null {
  if (typeof value === 'string')
    return typeName.test(value) || (objectStart.test(value) && value.endsWith('}')) ? [] : null;
  if (typeof value !== 'object' || value === null) return null;
  for (const name of Array.isArray(value) ? value.keys() : Object.keys(value)) {
    const path = findFlattenedValue((value as Record<string, unknown>)[name]);
    if (path !== null) return [String(name), ...path];
  }
  return null;
}
