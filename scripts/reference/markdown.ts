/** Writes the Markdown of the generated pages. */

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.map(cell).join(' | ')} |`;
  return [head, head.map(() => '---'), ...rows].map(line).join('\n');
}

export function code(text: string): string {
  return `\`${text}\``;
}

/** A `|` would end the cell, also inside code. Outside code, a `<` would begin a tag, and a `*` or `\` would vanish. */
function cell(text: string): string {
  const parts = text.split(/(`[^`]*`)/).map((part) => (part.startsWith('`') ? part : part.replace(/[<*\\]/g, '\\$&')));
  return parts.join('').replaceAll('|', '\\|');
}
