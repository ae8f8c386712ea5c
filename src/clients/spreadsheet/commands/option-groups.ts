/** Sorts the options of `run` and `submit` under headings for `--help`, in the order in which a user needs them. */
import { type Command, Option } from 'commander';

const groups: Readonly<Record<string, readonly string[]>> = {
  'The calls:': ['to', 'preset', 'header', 'body', 'empty', 'empty-query', 'same-url', 'apostrophes', 'merge-equal'],
  'The output:': ['out', 'add', 'wait', 'json'],
  'Before sending:': ['dry-run', 'first', 'strict', 'yes'],
  'Running a table again:': [
    'key-column',
    'updates',
    'replace',
    'ordering-key',
    'columns',
    'spelling',
    'undone',
    'secrets',
    'retry',
    'held-done',
    'retry-held',
    'again',
  ],
  'Reading the file:': [
    'sheet',
    'rows',
    'stray-rows',
    'header-row',
    'delimiter',
    'quotes',
    'decimal',
    'encoding',
    'format',
    'nulls',
    'merged-cells',
  ],
  'Without a service:': [
    'rate',
    'pace',
    'preset-limit',
    'packs',
    'pack',
    'concurrency',
    'timeout',
    'rule',
    'expect',
    'on-unknown',
    'keep-going',
    'database',
  ],
  'With a service:': ['url', 'tenant', 'upstream', 'method', 'path', 'queue', 'respond-after-request'],
  'Keys and accounts:': ['partition-key', 'derive-keys', 'derive-keys-with-partition', 'key', 'correlation-id'],
};
const rest = 'Other options:';

/** Call it when the command has all its options. */
export function groupOptions(command: Command): Command {
  const names = Object.values(groups).flat();
  const position = (option: Option) => (names.includes(option.name()) ? names.indexOf(option.name()) : names.length);
  for (const option of command.options) {
    option.helpGroup(Object.keys(groups).find((heading) => groups[heading]!.includes(option.name())) ?? rest);
  }
  // Commander lists groups and options in this order, and has no setting for it.
  (command.options as Option[]).sort((a, b) => position(a) - position(b));
  return command.addHelpOption(new Option('-h, --help', 'display help for command').helpGroup(rest));
}
