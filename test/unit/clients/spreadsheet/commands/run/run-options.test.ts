/** How `sluice run` reads its lists of rows, which combinations it refuses, and how its help is grouped. */
import { join } from 'node:path';
import { Command } from 'commander';
import t from 'tap';
import {
  checkOptions,
  type RunOptions,
  runOptions,
} from '../../../../../../src/clients/spreadsheet/commands/run/options.ts';
import { submitCommand } from '../../../../../../src/clients/spreadsheet/commands/submit.ts';

function parse(...args: string[]) {
  const command = runOptions(new Command('run').argument('<file>'));
  command
    .exitOverride()
    .configureOutput({ writeErr() {} })
    .parse(args, { from: 'user' });
  return { file: command.args[0], ...command.opts<RunOptions>() };
}

t.test('a list has numbers and ranges, and a repeated option adds to it', async (t) => {
  t.strictSame(parse('a.csv', '--held-done', '47,20, 3-5,4').heldDone, [47, 20, { first: 3, last: 5 }, 4]);
  t.strictSame(parse('--retry-held', '7', '--retry-held=2', 'a.csv'), { file: 'a.csv', retryHeld: [7, 2] });
  t.strictSame(parse('a.csv', '--held-done', '--yes'), { file: 'a.csv', heldDone: true, yes: true });
  for (const list of ['0', '20,', 'all', '1.5', '3-']) {
    t.throws(() => parse('a.csv', '--held-done', list), /Write 20,47 or 3-9/, list);
  }
  t.throws(() => parse('a.csv', '--held-done', '9-3'), /lower number: 3-9/);
  t.throws(() => parse('a.csv', '--held-done', '1-1048577'), /more than 1048576 rows/);
});

t.test('the file can follow an option whose list is left out', async (t) => {
  const file = join(t.testdir({ 'a.csv': '' }), 'a.csv');
  t.strictSame(parse('--retry-held', file, '--out', 'b'), { file, retryHeld: true, out: 'b' });
  t.strictSame(parse('--out', 'b', '--held-done', '-'), { file: '-', heldDone: true, out: 'b' });
});

t.test('a held row cannot be both done and sent again, and --again takes no decision about rows', async (t) => {
  const check = (...args: string[]) => checkOptions(parse('a.csv', '--dry-run', ...args));
  t.doesNotThrow(() => check('--held-done', '2-4', '--retry-held', '5'));
  t.throws(() => check('--held-done', '2-5', '--retry-held', '5'), /row 5 is in the lists of both/);
  t.throws(() => check('--held-done', '--retry-held', '5'), /each need a list/);
  t.throws(() => check('--again', '--held-done'), /leave out --held-done/);
  t.throws(() => check('--again', '--columns', 'same'), /leave out --columns/);
});

t.test('--pace takes the paces of an upstream, and needs a run without a service', async (t) => {
  t.equal(parse('a.csv', '--pace', 'even').pace, 'even');
  t.throws(() => parse('a.csv', '--pace', 'slow'), /auto, even, off/);
  t.throws(() => checkOptions(parse('a.csv', '--dry-run', '--pace', 'even')), /--pace needs --to or --preset/);
});

t.test('only a dry run needs no --out', async (t) => {
  t.doesNotThrow(() => checkOptions(parse('a.csv', '--dry-run')));
  t.throws(() => checkOptions(parse('a.csv')), /--out is missing/);
});

t.test('the help has each option of run and submit under a heading', async (t) => {
  for (const command of [runOptions(new Command('run')), submitCommand()]) {
    t.match(
      command.helpInformation(),
      /\nThe calls:\n.*\nWith a service:\n.*\nOther options:\n {2}-h, --help[^\n]*\n$/s,
    );
  }
});
