/** PgBouncer in front of the tests' PostgreSQL. */
import type { Scope } from '../../support/scope.ts';
import { startRealServer } from './real-server.ts';

/** Returns the URL that reaches the same database, as the same role, through the pooler. */
export async function startPgBouncer(t: Scope, connectionString: string, settings: string): Promise<string> {
  const url = new URL(connectionString);
  const { port } = await startRealServer(t, 'pgbouncer', ({ port }) => ({
    // It does not run as root. It reads its file before it changes the user.
    args: [...(process.getuid?.() === 0 ? ['--user=nobody'] : []), 'pgbouncer.ini'],
    files: {
      'users.txt': `"${url.username}" "${decodeURIComponent(url.password)}"\n`,
      'pgbouncer.ini': `[databases]
* = host=${url.hostname} port=${url.port} user=${url.username} password=${decodeURIComponent(url.password)}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = any
auth_file = users.txt
${settings}
`,
    },
  }));
  url.host = `127.0.0.1:${port}`;
  return url.href;
}
