/**
 * A new site of Debian's WordPress for one test, with MariaDB, PHP-FPM and nginx. All its files are in temporary folders, and it
 * sends no mail, makes no HTTP request, and runs no cron. Its tables are read past its API, so they can judge a client.
 */
// cspell:ignore abspath siteurl phpass wpinc fastcgi nodelay nodaemonize opcache usermeta
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { startNginx, startRealServer } from '../system/real/real-server.ts';
import { type MariaDb, startMariaDb } from './mariadb.ts';
import type { Scope } from './scope.ts';

/** Replaces Debian's wp-config.php, which looks for a file in /etc. */
const configuration = ({ socket, user }: MariaDb) => `<?php
define('ABSPATH', '/usr/share/wordpress/');
define('WP_CONTENT_DIR', __DIR__);
define('DB_HOST', 'localhost:${socket}');
define('DB_NAME', 'wordpress');
define('DB_USER', '${user}');
define('DB_PASSWORD', '');
define('DB_CHARSET', 'utf8mb4');
define('WP_HOME', 'http://' . ($_SERVER['HTTP_HOST'] ??= '127.0.0.1'));
define('WP_SITEURL', WP_HOME);
// Other environments accept an application password only with TLS.
define('WP_ENVIRONMENT_TYPE', 'local');
define('DISABLE_WP_CRON', true);
$table_prefix = 'wp_';
require ABSPATH . 'wp-settings.php';
`;

const plugin = `<?php
add_filter('pre_http_request', fn () => new WP_Error('offline', 'This site makes no HTTP requests.'));
add_filter('pre_wp_mail', '__return_true');
// Each request checks a password, so hashes have the fewest rounds. They still have a random salt.
require_once ABSPATH . WPINC . '/class-phpass.php';
$GLOBALS['wp_hasher'] = new PasswordHash(4, true);
`;

const install = `
define('WP_INSTALLING', true);
require 'config.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
$admin = wp_install('Test', 'admin', 'admin@example.com', false)['user_id'];
update_option('permalink_structure', '/%postname%/');
echo WP_Application_Passwords::create_new_application_password($admin, ['name' => 'test'])[0];
`;

const checkPasswords = `
require 'config.php';
$accepts = fn ($password, $login) => !is_wp_error(wp_authenticate($login, $password));
echo json_encode(array_keys(array_filter(json_decode($argv[1], true), $accepts, ARRAY_FILTER_USE_BOTH)));
`;

const selectUsers = `
select json_object('id', ID, 'login', user_login, 'email', user_email, 'name', display_name, 'hash', user_pass,
    'role', (select substring_index(substring_index(meta_value, '"', 2), '"', -1)
      from wp_usermeta where user_id = ID and meta_key = 'wp_capabilities'))
  from wp_users order by ID`;

export interface StoredUser {
  readonly id: number;
  readonly login: string;
  readonly email: string;
  readonly name: string;
  readonly role: string;
  /** Of the password. It changes even if the same password is set again. */
  readonly hash: string;
}

export interface WordPress {
  /** Of the REST API, to which `/users` or `/posts` is added. */
  readonly url: string;
  /** Of the user `admin`, as an upstream takes them. */
  readonly credentials: { readonly type: 'basic'; readonly username: string; readonly password: string };
  readonly database: MariaDb;
  /** A request as `admin`, which nginx neither limits nor logs. Rejects unless the status is 2xx. */
  send<T>(method: string, path: string, body?: unknown): Promise<T>;
  /** From the tables, in the order of the ids. */
  users(): Promise<StoredUser[]>;
  /** Takes passwords by login, and gives the logins that can sign in with them. */
  signIn(passwords: Readonly<Record<string, string>>): Promise<string[]>;
  /** The requests to `url`, from nginx's log, such as `PUT /wp-json/wp/v2/users/7 200`. */
  calls(): Promise<string[]>;
}

/** @param perSecond nginx answers further requests with 429, after a burst of ten. By default, there is no limit. */
export async function startWordPress(t: Scope, { perSecond }: { perSecond?: number } = {}): Promise<WordPress> {
  const site = await mkdtemp(join(tmpdir(), 'sluice-wordpress-'));
  t.teardown(() => rm(site, { recursive: true, force: true }));
  const database = await startMariaDb(t, 'wordpress');
  await mkdir(join(site, 'mu-plugins'));
  await writeFile(join(site, 'mu-plugins', 'test.php'), plugin);
  await writeFile(join(site, 'config.php'), configuration(database));
  await writeFile(join(site, 'index.php'), "<?php require __DIR__ . '/config.php'; wp();");
  const php = async (...args: string[]) => (await promisify(execFile)('php', ['-r', ...args], { cwd: site })).stdout;
  const password = await php(install);

  const fpm = await startPhpFpm(t);
  const nginx = await startNginx(t, (port) => frontOf(site, { port, fpmPort: fpm.port, perSecond }));
  const url = `http://127.0.0.1:${nginx.port}/wp-json/wp/v2`;
  const authorization = `Basic ${btoa(`admin:${password}`)}`;
  const headers = { authorization, 'content-type': 'application/json', 'x-by-hand': '1' };
  return {
    url,
    credentials: { type: 'basic', username: 'admin', password },
    database,
    async send<T>(method: string, path: string, body?: unknown) {
      const response = await fetch(url + path, { method, headers, body: JSON.stringify(body) });
      if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`);
      return (await response.json()) as T;
    },
    users: () => database.selectJson<StoredUser>(selectUsers),
    signIn: async (passwords) => JSON.parse(await php(checkPasswords, JSON.stringify(passwords))),
    calls: async () => (await nginx.read('calls.log')).split('\n').filter(Boolean),
  };
}

async function startPhpFpm(t: Scope) {
  // Debian's name for the program has the version of PHP.
  const program = (await readdir('/usr/sbin')).find((name) => name.startsWith('php-fpm')) ?? 'php-fpm';
  const opcache = ['-d', 'opcache.enable=1', '-d', 'opcache.validate_timestamps=0'];
  return startRealServer(t, program, ({ port, folder }) => ({
    args: ['--nodaemonize', '--allow-to-run-as-root', '--prefix', folder, '--fpm-config', 'fpm.conf', ...opcache],
    files: {
      'fpm.conf': `[global]\nerror_log = fpm.log\n[site]\nlisten = 127.0.0.1:${port}\npm = static\npm.max_children = 4\n`,
    },
  }));
}

/** The `http` block of nginx. A request with an empty `$client` counts for no limit, and is not logged. */
function frontOf(site: string, { port, fpmPort, perSecond }: { port: number; fpmPort: number; perSecond?: number }) {
  const limit = `limit_req_zone $client zone=all:1m rate=${perSecond}r/s;
    limit_req zone=all burst=10 nodelay; limit_req_status 429;`;
  return `map $http_x_by_hand $client { '' client; default ''; }
    log_format calls '$request_method $request_uri $status';
    ${perSecond === undefined ? '' : limit}
    server {
      listen 127.0.0.1:${port};
      access_log calls.log calls if=$client; error_log stderr crit;
      location / {
        include /etc/nginx/fastcgi_params;
        fastcgi_param SCRIPT_FILENAME ${site}/index.php; fastcgi_param SCRIPT_NAME /index.php;
        fastcgi_param HTTP_HOST 127.0.0.1:${port};
        fastcgi_pass 127.0.0.1:${fpmPort}; fastcgi_read_timeout 1h;
      }
    }`;
}
