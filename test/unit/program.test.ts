import t from 'tap';
import { createProgram } from '../../src/program.ts';
import { containing } from '../support/patterns.ts';

t.test('every command explains itself', async (t) => {
  const names = (await createProgram([])).commands.map((command) => command.name());
  const { commands } = await createProgram(names);
  t.ok(commands.length > 10);
  t.same(
    commands.slice(0, 5).map((command) => command.name()),
    ['run', 'failures', 'answers', 'retry', 'dismiss'],
  );
  for (const command of commands) {
    let help = '';
    command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
    t.match(help, containing(`Usage: sluice ${command.name()}`));
    if (['submit', 'watch'].includes(command.name())) t.match(help, /Exit codes:/);
  }
});
