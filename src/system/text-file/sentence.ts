/**
 * A message that keeps the options it names apart from its text. The command line shows an option as it is typed, and the
 * dashboard shows its control. Text of the user is never taken for an option.
 */

/** The options of `sluice run` that the dashboard has a control for. */
export type FormOption =
  | '--upstream'
  | '--partition-key'
  | '--path'
  | '--body'
  | '--empty'
  | '--add'
  | '--header'
  | '--delimiter'
  | '--sheet'
  | '--encoding'
  | '--header-row'
  | '--decimal'
  | '--key-column'
  | '--merge-equal'
  | '--updates'
  | '--replace'
  | '--ordering-key'
  | '--first'
  | '--rows'
  | '--columns'
  | '--same-url'
  | '--nulls'
  | '--merged-cells';

type TerminalOption = '--again' | '--retry' | '--retry-held' | '--held-done';

export type Part = string | { readonly option: FormOption } | { readonly terminal: string; readonly page: string };

/** A message to a worker or from it keeps only `parts`, so code that the dashboard runs uses `textOf`. */
class Phrase {
  readonly parts: readonly Part[];

  constructor(parts: readonly Part[]) {
    this.parts = parts;
  }

  toString(): string {
    return textOf(this);
  }
}

/** A string names no option. */
export type Sentence = string | Phrase;

/** Like a template literal, but it keeps the options of the sentences in it. */
export function sentence(
  texts: TemplateStringsArray,
  ...values: ReadonlyArray<Sentence | number | undefined>
): Sentence {
  return new Phrase(
    texts.flatMap((text, index) => (index === 0 ? [text] : [...partsOf(values[index - 1] ?? ''), text])),
  );
}

export function option(name: FormOption): Sentence {
  return new Phrase([{ option: name }]);
}

/** Words that differ between the command line and the dashboard. */
export function wording(terminal: string, page: string): Sentence {
  return new Phrase([{ terminal, page }]);
}

/** An option that the dashboard lacks. */
export function terminalOption(name: TerminalOption): Sentence {
  return wording(name, `"sluice run ${name}"`);
}

/** The advice to add such an option. In the dashboard, there is no command to add it to. */
export function addOption(name: TerminalOption): Sentence {
  return sentence`${wording('add', 'use')} ${terminalOption(name)}`;
}

export function partsOf(value: Sentence | number): readonly Part[] {
  return typeof value === 'object' ? value.parts : [String(value)];
}

/** As the command line shows it. */
export function textOf(value: Sentence): string {
  return partsOf(value)
    .map((part) => (typeof part === 'string' ? part : 'option' in part ? part.option : part.terminal))
    .join('');
}
