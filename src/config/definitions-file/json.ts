/** Parses a config file as JSON, with comments and trailing commas. Messages never quote the text, which may be secret. */
import { getNodeValue, type Node, type ParseError, parseTree, printParseErrorCode } from 'jsonc-parser';
import { quoted } from '../../system/errors.ts';
import type { Parsed, Remark } from './parsed.ts';

const messages: Readonly<Record<ReturnType<typeof printParseErrorCode>, string>> = {
  InvalidSymbol: 'unexpected text; write names and texts in straight double quotes, and start comments with //',
  InvalidNumberFormat: 'a number is malformed',
  PropertyNameExpected: 'a name in double quotes is missing',
  ValueExpected: 'a value is missing',
  ColonExpected: 'a colon is missing',
  CommaExpected: 'a comma is missing before this',
  CloseBraceExpected: 'a closing } is missing',
  CloseBracketExpected: 'a closing ] is missing',
  EndOfFileExpected: 'text follows after the end',
  InvalidCommentToken: 'a comment is malformed',
  UnexpectedEndOfComment: 'a comment does not end',
  UnexpectedEndOfString: 'a closing double quote is missing',
  UnexpectedEndOfNumber: 'a number is incomplete',
  InvalidUnicode: '\\u needs four hexadecimal digits',
  InvalidEscapeCharacter: 'a backslash starts no escape; write it twice',
  InvalidCharacter: 'a text contains a control character, such as a tab',
  '<unknown ParseErrorCode>': 'unexpected text',
};

export function parseJson(text: string): Parsed {
  const errors: ParseError[] = [];
  const root = parseTree(text, errors, { allowTrailingComma: true });
  const [first] = errors;
  const isSound = root !== undefined && first === undefined;
  return {
    value: isSound ? getNodeValue(root) : undefined,
    error: first && { offset: first.offset, message: messages[printParseErrorCode(first.error)] },
    warnings: isSound ? repeatedNames(root) : [],
    offsetOf: (path) => (root === undefined ? 0 : offsetIn(root, path)),
  };
}

function offsetIn(node: Node, [step, ...rest]: readonly string[], offset = node.offset): number {
  const child =
    node.type === 'array' ? node.children?.[Number(step)] : node.children?.findLast((each) => nameOf(each) === step);
  if (child === undefined) return offset;
  return offsetIn(child.type === 'property' ? child.children![1]! : child, rest, child.offset);
}

/** JSON allows a repeated name, but an edit of the earlier member has no effect. */
function repeatedNames({ type, children = [] }: Node): Remark[] {
  const members = type === 'object' ? children : [];
  const last = new Map(members.map((member) => [nameOf(member), member]));
  const own = members
    .filter((member) => last.get(nameOf(member)) !== member)
    .map((member) => ({
      offset: member.offset,
      message: `${quoted(nameOf(member))} is ignored, because it is written again later`,
    }));
  return [...own, ...children.flatMap(repeatedNames)];
}

function nameOf(member: Node): string {
  return member.children![0]!.value;
}
