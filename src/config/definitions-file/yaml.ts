/** Parses a config file as YAML 1.2, with anchors and merge keys. */
import { type Document, isAlias, isMap, isNode, isSeq, parseDocument, visit } from 'yaml';
import type { Parsed, Remark } from './parsed.ts';

/** The messages of the library for these errors quote the text, which may be secret, or address programmers. */
const messages: Readonly<Record<string, string>> = {
  MULTIPLE_DOCS: 'a second document starts; remove the ---',
  NON_STRING_KEY: 'a name must be plain text; put a text with brackets or braces in quotes',
  TAG_RESOLVE_FAILED: 'tags are not supported; put a text that starts with ! in quotes',
  UNEXPECTED_TOKEN: 'unexpected text; check the indentation, and put a text with brackets or braces in quotes',
  BLOCK_AS_IMPLICIT_KEY: 'unexpected colon; check the indentation of the next line, or put the text in quotes',
};

export function parseYaml(text: string): Parsed {
  // A pretty error quotes its line. Without `stringKeys`, the account 004712 would become 4712.
  const document = parseDocument(text, { prettyErrors: false, merge: true, stringKeys: true, logLevel: 'error' });
  const [first] = [...document.errors, ...document.warnings];
  const error = first ? { offset: first.pos[0], message: messages[first.code] ?? first.message } : badAlias(document);
  return {
    // Aliases share objects instead of copying them, so their number costs no memory here.
    value: error ? undefined : document.toJS({ maxAliasCount: 100_000 }),
    error,
    warnings: [],
    offsetOf: (path) => offsetIn(document, document.contents, path, document.contents?.range[0] ?? 0),
  };
}

function badAlias(document: Document): Remark | undefined {
  let found: Remark | undefined;
  visit(document, {
    Alias(_key, alias, parents) {
      const target = alias.resolve(document);
      if (target !== undefined && !parents.includes(target)) return;
      const message = 'an alias needs a complete anchor above it; put a text that starts with * in quotes';
      found ??= { offset: alias.range?.[0] ?? 0, message };
    },
  });
  return found;
}

function offsetIn(document: Document, given: unknown, [step, ...rest]: readonly string[], offset: number): number {
  if (step === undefined) return offset;
  const node = isAlias(given) ? given.resolve(document) : given;
  const pair = isMap(node) ? node.items.find(({ key }) => String(key) === step) : undefined;
  const child = isSeq(node) ? node.items[Number(step)] : pair?.key;
  return isNode(child) ? offsetIn(document, pair ? pair.value : child, rest, child.range?.[0] ?? offset) : offset;
}
