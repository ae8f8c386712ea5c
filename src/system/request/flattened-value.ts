/** Finds the texts that PowerShell's ConvertTo-Json writes in place of data that nests deeper than its `-Depth`. */
// cspell:ignore Hashtable

/** A list becomes its elements with spaces between them. */
const typeName =
  /^System\.(?:Object\[\]|Collections\.(?:Hashtable|Specialized\.OrderedDictionary|Generic\.Dictionary`2\[\S+\]))(?:$| System\.)/;
const objectStart = /^@\{[\w .@-]+=/;

/** The path to the first such value; null: there is none. A longer text that only mentions one does not count. */
export function findFlattenedValue(value: unknown): string[] | null {
  if (typeof value === 'string') return isFlattened(value) ? [] : null;
  if (typeof value !== 'object' || value === null) return null;
  // Reading each member by its name takes twice as long.
  const members = Array.isArray(value) ? value : Object.values(value);
  for (let at = 0; at < members.length; at++) {
    const path = findFlattenedValue(members[at]);
    if (path !== null) return [Array.isArray(value) ? String(at) : Object.keys(value)[at]!, ...path];
  }
  return null;
}

function isFlattened(text: string): boolean {
  if (text[0] === 'S') return typeName.test(text);
  return text[0] === '@' && objectStart.test(text) && text.endsWith('}');
}
