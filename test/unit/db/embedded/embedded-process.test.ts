import t from 'tap';
import { isServerCommand } from '../../../../src/db/embedded/embedded-process.ts';

t.test('a line of ps tells a server from a process that reuses its pid', async (t) => {
  const servers = [
    '/Users/a b/node_modules/native/bin/postgres -D /Users/a b/JosM-CM-)/.sluice/postgres/data -c port=5\n',
    'postgres -D data',
    '/usr/local/bin/postgres\n',
  ];
  const others = [
    '/usr/sbin/cron',
    'postgres: background writer',
    '(postgres)',
    'tail .sluice/postgres/server.log',
    '',
  ];
  t.same([...servers, ...others].filter(isServerCommand), servers);
});
