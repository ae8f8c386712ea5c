/**
 * `node test/package/check.js [TARBALL]`: installs the package into an empty folder, as a user does, and runs it on each supported
 * version of Node. The npm package `node` has these versions. Without a tarball it runs `npm pack`, which builds dist again.
 */
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const versions = [20, 22, 24];
const maxBytes = 3_500_000;

const root = fileURLToPath(new URL('../../', import.meta.url));
/** Each install has a folder of its own in here. None is inside another, because Node looks for packages in parent folders. */
const home = mkdtempSync(join(tmpdir(), 'sluice-package-'));
const folder = join(home, 'user');
mkdirSync(folder);
const run = promisify(execFile);
const npm = (...args) => run('npm', [...args, '--no-audit', '--no-fund', '--prefer-offline'], { cwd: folder });

try {
  const tarball = process.argv[2] === undefined ? pack() : resolve(process.argv[2]);
  const { size } = statSync(tarball);
  if (size > maxBytes) throw new Error(`the package has ${size} bytes; at most ${maxBytes} are allowed`);

  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  copyFileSync(new URL('user.ts', import.meta.url), join(folder, 'user.ts'));
  // With --engine-strict, a warning about the version of Node is an error.
  await npm('install', tarball, '@types/node@20', '--engine-strict');
  statSync(join(folder, 'node_modules', 'sluice', 'sluice.schema.json'));
  await run(process.execPath, ['node_modules/.bin/sluice', 'presets', 'stripe'], { cwd: folder });
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const options = '--strict --target es2023 --module nodenext --types node user.ts'.split(' ');
  await run(process.execPath, [compiler, ...options], { cwd: folder });
  const tests = versions.map(async (version) => {
    const isThis = process.version.startsWith(`v${version}.`);
    const command = isThis ? [process.execPath] : ['npx', '--yes', `node@${version}`];
    const { stdout } = await run(command[0], [...command.slice(1), 'user.js'], { cwd: folder });
    process.stdout.write(stdout);
  });
  await Promise.all([
    ...tests,
    installWithoutDevelopmentPackages(),
    runTable(tarball),
    installWithoutPostgres(tarball),
    packWithoutCompiler(),
  ]);
  process.stdout.write(`The package has ${Math.ceil(size / 1000)} kB\n`);
} finally {
  rmSync(home, { recursive: true, force: true });
}

function pack() {
  const [packed] = JSON.parse(execFileSync('npm', ['pack', root, '--ignore-scripts', '--json'], { cwd: folder }));
  return join(folder, packed.filename);
}

/** A server gets the build, and installs only what the service needs. */
async function installWithoutDevelopmentPackages() {
  const cwd = join(home, 'server');
  const scripts = ['scripts/build.js', 'scripts/prepare.js'];
  for (const path of ['package.json', 'package-lock.json', 'dist', 'sql', 'drizzle', 'presets', ...scripts]) {
    cpSync(join(root, path), join(cwd, path), { recursive: true });
  }
  await run('npm', ['ci', '--omit=dev', '--no-audit', '--no-fund', '--prefer-offline'], { cwd });
  await run(process.execPath, ['dist/main.js', '--help'], { cwd });
}

/** Installs the package into a new folder, and returns a function that runs `sluice` there. */
async function install(name, tarball, option) {
  const cwd = join(home, name);
  mkdirSync(cwd);
  await npm('install', tarball, option, '--prefix', cwd);
  const { DATABASE_URL: _, ...inherited } = process.env;
  const env = { ...inherited, no_proxy: '*', PORT: '0' };
  return {
    cwd,
    sluice: (...args) => run(join(cwd, 'node_modules', '.bin', 'sluice'), args, { cwd, env, timeout: 120_000 }),
  };
}

/** One install and one command turn a table into a table with answers, even if install scripts are forbidden. */
async function runTable(tarball) {
  const { cwd, sluice } = await install('table', tarball, '--ignore-scripts');
  const api = createServer(({ url }, response) => {
    response.setHeader('content-type', 'application/json').end(JSON.stringify({ id: `new-${url.split('/').pop()}` }));
  });
  await once(api.listen(0, '127.0.0.1'), 'listening');
  try {
    writeFileSync(join(cwd, 'in.csv'), 'id,plan\n007,basic\n8,pro\n');
    const to = `PATCH http://127.0.0.1:${api.address().port}/customers/{id}`;
    await sluice('run', 'in.csv', '--to', to, '--rate', '20/s', '--add', 'new_id=/id', '--out', 'out.csv');
    assert.equal(
      readFileSync(join(cwd, 'out.csv'), 'utf8'),
      'id,plan,state,status,message,new_id\n007,basic,succeeded,200,,new-007\n8,pro,succeeded,200,,new-8\n',
    );
  } finally {
    api.close();
  }
}

/** Without the optional package, a command that needs PostgreSQL says what to do. */
async function installWithoutPostgres(tarball) {
  const { sluice } = await install('small', tarball, '--omit=optional');
  await assert.rejects(sluice('serve'), { code: 1, stderr: /is not installed\. .*--omit=optional.*DATABASE_URL/ });
}

/** `npm pack` fails where it cannot build. Here the lock file is missing, so it cannot install the compiler. */
async function packWithoutCompiler() {
  const cwd = join(home, 'clone');
  for (const path of ['package.json', 'scripts/build.js', 'scripts/prepare.js']) {
    cpSync(join(root, path), join(cwd, path));
  }
  await assert.rejects(run('npm', ['pack'], { cwd }), { stderr: /npm ci/ });
}
