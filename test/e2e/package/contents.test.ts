/** What the build puts into dist: the program loads its packages from node_modules, and the pages come with their notices. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';
import t from 'tap';
import { noticesOf, packagesIn } from '../../../scripts/notices.js';
import { builtFile } from '../../support/built.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const read = (path: string) => readFileSync(path, 'utf8');
const builtFiles = (ending: string) =>
  readdirSync(builtFile('.'), { recursive: true, encoding: 'utf8' }).filter(
    (path) => path.endsWith(ending) && !path.startsWith('dashboard'),
  );

t.test('the program contains no code of a package', async (t) => {
  const sources: string[] = builtFiles('.js.map').flatMap((path) => JSON.parse(read(builtFile(path))).sources);
  t.ok(sources.includes('../src/compose.ts'));
  t.strictSame(
    sources.filter((path) => path.includes('node_modules')),
    [],
  );
});

t.test('a file tool loads only the code of the service that it needs', async (t) => {
  const sourcesOf = (file: string): string[] => JSON.parse(read(builtFile(`${file}.map`))).sources;
  const loadedBy = (command: string) => {
    const files = new Set(
      builtFiles('.js').filter((file) => /^[\w-]+\.js$/.test(file) && sourcesOf(file).includes(command)),
    );
    for (const file of files) {
      for (const [, chunk] of read(builtFile(file)).matchAll(/(?:from|^import) "\.\/(.+)";$/gm)) files.add(chunk!);
    }
    const sources = [...files].flatMap(sourcesOf).join();
    return ['in-process/items.ts', 'in-process/plan/', 'src/compose.ts'].filter((part) => sources.includes(part));
  };
  t.strictSame(loadedBy('../src/clients/sync/command.ts'), []);
  t.strictSame(loadedBy('../src/clients/spreadsheet/commands/submit.ts'), ['in-process/items.ts']);
  t.strictSame(loadedBy('../src/clients/spreadsheet/commands/run.ts'), ['in-process/items.ts', 'in-process/plan/']);
});

t.test('the dependencies are the packages that the program imports', async (t) => {
  const { metafile } = buildSync({
    entryPoints: builtFiles('.js').map(builtFile),
    outdir: 'unused',
    format: 'esm',
    write: false,
    metafile: true,
  });
  const paths = Object.values(metafile.outputs).flatMap(({ imports }) => imports.map(({ path }) => path));
  const imported = paths.filter((path) => !path.startsWith('.') && !isBuiltin(path));
  const names = imported.map((path) => /^(?:@[^/]+\/)?[^/]+/.exec(path)![0]);
  // The other packages of OpenTelemetry need it as their peer.
  const indirect = ['@opentelemetry/api'];
  const { dependencies } = JSON.parse(read(join(root, 'package.json')));
  t.strictSame([...new Set([...names, ...indirect])].sort(), Object.keys(dependencies).sort());
  for (const name of ['aws4', 'pg', 'undici']) t.match(dependencies[name], /^\d+\.\d+\.\d+$/, `${name} is pinned`);
});

t.test('each package in the pages has its notice', async (t) => {
  const { metafile } = buildSync({
    absWorkingDir: root,
    entryPoints: ['src/clients/dashboard/main.tsx', 'src/clients/dashboard/run/worker/main.ts'],
    outdir: 'unused',
    format: 'esm',
    bundle: true,
    write: false,
    metafile: true,
  });
  const packages = packagesIn([metafile], root);
  t.ok(packages.some(({ name }) => name === 'preact') && packages.some(({ name }) => name === '@zip.js/zip.js'));
  const notices = read(builtFile('THIRD-PARTY-NOTICES.txt'));
  for (const { name, version, folder } of packages) {
    t.ok(notices.includes(`\n${name}@${version}\n`), name);
    const licence = join(folder, 'LICENSE');
    if (existsSync(licence)) t.ok(notices.includes(read(licence).trim()), `the licence of ${name}`);
  }
  const [, version] = /PACKAGE_VERSION:"([^"]+)"/.exec(read(builtFile('dashboard/swagger-ui.js')))!;
  t.ok(notices.includes(`swagger-ui-dist@${version}\n`), 'Swagger UI');
  for (const name of ['LICENSE', 'NOTICE', 'swagger-ui-bundle.js.LICENSE.txt']) {
    t.ok(notices.includes(read(join(root, 'node_modules', 'swagger-ui-dist', name)).trim()), name);
  }
});

t.test('a bundled package without a notice stops the build', async (t) => {
  const folder = t.testdir({ 'package.json': '{}', 'index.js': '' });
  t.throws(() => noticesOf([{ name: '@some/package', version: '1.0.0', folder }]), {
    message:
      '@some/package is bundled, but has no licence file. Put its notice into third-party/@some+package@1.0.0.txt',
  });
});
