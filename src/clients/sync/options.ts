/** The options of `sluice sync`. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { durationMs } from '../../engine/decisions/outcome/duration.ts';
import { integerOption } from '../../system/integer-option.ts';
import { clientCommand, type ServiceOptions } from '../commands/run-client-command.ts';
import { type FileOptions, fileOptions } from '../spreadsheet/commands/open-calls.ts';
import { type AddedColumn, addedColumn } from '../spreadsheet/result/added-cells.ts';
import { type GoneStatus, goneStatuses } from './response.ts';

export interface SyncOptions extends FileOptions, ServiceOptions {
  readonly upstream: string;
  readonly keyColumn: string;
  readonly state: string;
  readonly path?: string;
  readonly recordPath?: string;
  readonly updateMethod: 'PUT' | 'PATCH' | 'POST';
  readonly updateBody?: string;
  readonly deleteMethod: 'DELETE' | 'POST' | 'PUT' | 'PATCH';
  readonly deletePath?: string;
  readonly deleteBody?: string;
  readonly resend?: true;
  readonly id?: readonly AddedColumn[];
  readonly list?: string;
  /** `link`, `none` or a JSON pointer. */
  readonly next?: string;
  readonly listItems?: string;
  readonly listKey?: string;
  readonly unchecked?: readonly string[];
  readonly delete?: true;
  readonly new?: true;
  readonly recreate?: true;
  readonly adopt?: string;
  readonly moved?: true;
  readonly maxMissing?: number;
  readonly goneStatus?: GoneStatus;
  readonly spelling?: 'new';
  readonly yes?: true;
  /** In milliseconds. */
  readonly maxWait?: number;
  readonly partitionKey?: string;
  readonly queue?: string;
  readonly json?: true;
}

export function syncOptions(command: Command): Command {
  command
    .argument('<file>', 'a table or a file of JSON objects, with one row for each record; - for stdin')
    .requiredOption('--upstream <name>', 'the upstream that gets the calls')
    .requiredOption('--state <file>', 'where the sync keeps the id of each record')
    .option('--path <path>', 'where a POST creates a record (default: the API upserts at --record-path)')
    .option('--record-path <path>', 'path of a record, with {api_id} or the key column (default: --path/{api_id})')
    .addOption(new Option('--update-method <method>', 'of an update').choices(['PUT', 'PATCH', 'POST']).default('PUT'))
    .option('--update-body <json>', 'template or @file; it can name {api_id} or {api_id:number} (default: --body)')
    .option('--resend', 'in this run, update each known record of the file, even if its row is unchanged')
    .option(
      '--id <place>',
      'JSON pointer to the id in the answer to a create and in a listed record, or header:NAME; repeatable (default: /id)',
      addIdPlace,
    )
    .option(
      '--list <path>',
      "the API's list of all records; it can have {page}, {page-1}, {offset}, {cursor} or {last_id}",
    )
    .option(
      '--next <place>',
      'how to find the next page: link, a JSON pointer to a URL or cursor, or none if the API never cuts its list',
      parseNext,
    )
    .option('--list-items <pointer>', 'where a page has its records (default: its only list of objects)', parsePointer)
    .option('--list-key <pointer>', "where a listed record has its key (default: the column's name)", parsePointer)
    .option('--unchecked <pointer>', 'a member that is not compared with the list; repeatable', addPointer)
    .option('--delete', 'delete the records whose rows have left the file')
    .addOption(
      new Option('--delete-method <method>', 'HTTP method of a delete')
        .choices(['DELETE', 'POST', 'PUT', 'PATCH'])
        .default('DELETE'),
    )
    .option('--delete-path <path>', 'path of a delete (default: --record-path)')
    .option('--delete-body <json>', 'template or @file, with {api_id} or the key column (default: none)')
    .addOption(
      new Option('--new', 'start a state: the API has none of these records, or only the listed ones').conflicts(
        'adopt',
      ),
    )
    .option('--recreate', 'for a new state: the API has lost the records that an earlier state created')
    .option('--adopt <file>', 'a table with the key column and api_id, for records that the API already has')
    .option('--moved', 'the state belongs to these records, although their address has changed')
    .option('--max-missing <count>', 'the most records that may be deleted or gone', integerOption(0, 1e9))
    .addOption(new Option('--gone-status <status>', 'means a missing record, as 404 and 410 do').choices(goneStatuses))
    .addOption(new Option('--spelling <what>', 'another spelling of a known key is a new record').choices(['new']))
    .option('--yes', 'send despite an objection to the file')
    .option('--max-wait <time>', 'end the wait after this time, such as 2h; the calls go on', parseWait)
    .option('--partition-key <key>', 'the account of the calls')
    .option('--queue <name>', 'the queue of the calls')
    .option('--json', 'write the result as JSON to stdout');
  const { options } = clientCommand(fileOptions(command));
  const shared = (name: string): Option => options.find((option) => option.name() === name)!;
  // A sync has one key column, so the last one counts.
  const keyColumn = shared('key-column').argParser((column) => column);
  keyColumn.makeOptionMandatory().description = 'the column that identifies a row';
  shared('body').description = 'body of a create: JSON template with {column}, or @file (default: all columns)';
  shared('dry-run').description = 'read --list, and print the plan and its first requests; change nothing';
  // These two options are about equal rows. Each row of a sync has its own key, so no two are equal.
  for (const name of ['merge-equal', 'same-url']) shared(name).hideHelp();
  return command;
}

/** The upstream, queue and account that all jobs of the sync share, as the `defaults` of a batch. */
export function laneOf({ upstream, queue, partitionKey }: SyncOptions): object {
  return { upstream, queue, partition_key: partitionKey };
}

function addIdPlace(text: string, earlier: readonly AddedColumn[] = []): AddedColumn[] {
  try {
    return [...earlier, addedColumn(`id=${text}`, [])];
  } catch {
    throw new InvalidArgumentError('It must be a JSON pointer or a header, such as /data/id or header:location.');
  }
}

function parseNext(text: string): string {
  if (text === 'link' || text === 'none' || text.startsWith('/')) return text;
  throw new InvalidArgumentError('It must be link, none, or a JSON pointer such as /next.');
}

function parsePointer(text: string): string {
  if (text.startsWith('/')) return text;
  throw new InvalidArgumentError('It must be a JSON pointer, such as /data.');
}

function addPointer(text: string, earlier: readonly string[] = []): string[] {
  return [...earlier, parsePointer(text)];
}

function parseWait(text: string): number {
  const ms = text.trim() === '0' ? 0 : durationMs(text.trim().toLowerCase());
  if (ms === null) throw new InvalidArgumentError('Write a time with its unit, such as 90s or 2h.');
  return ms;
}
