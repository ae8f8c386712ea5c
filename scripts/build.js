/**
 * `npm run build`: compiles the libraries into dist, and bundles the program and the dashboard. Starts from an empty folder, so
 * that no file stays after its source is gone, and makes the program executable, since `npx sluice` runs it as it is. It builds
 * from the development packages, and fails without them. `npm run typecheck` checks the types.
 */
import { spawnSync } from 'node:child_process';
import { chmodSync, copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { noticesOf, packagesIn } from './notices.js';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const dist = join(root, 'dist');
const compiler = findCompiler();
const entryPoints = [
  // Each of these is a process or a thread.
  'main.ts',
  'compose/openapi/thread.ts',
  'features/submit/reading-thread.ts',
  'testing/practice-api/main.ts',
  'testing/service-process.ts',
  // Tests and benchmarks start the processes of a build with these.
  'cli/demo/replica.ts',
  'testing/practice-api/upstream-process.ts',
];

if (compiler === undefined) {
  process.stderr.write('The development packages are missing, so dist was not built. Run `npm ci` once to build it.\n');
  process.exitCode = 1;
} else {
  rmSync(dist, { recursive: true, force: true });
  writeClientEntry();
  const project = join(root, 'tsconfig.build.json');
  const { status } = spawnSync(process.execPath, [compiler, '-p', project], { stdio: 'inherit' });
  if (status === 0) {
    await bundleProgram(join(root, 'src'));
    chmodSync(join(dist, 'main.js'), 0o755);
    const pages = join(dist, 'dashboard');
    const packages = [
      ...(await bundleDashboard(join(root, 'src', 'clients', 'dashboard'), pages)),
      copySwaggerUi(pages),
    ];
    writeFileSync(join(dist, 'THIRD-PARTY-NOTICES.txt'), noticesOf(packages));
  }
  process.exitCode = status ?? 1;
}

/** Programs import the library from dist/client. */
function writeClientEntry() {
  mkdirSync(join(dist, 'client'), { recursive: true });
  for (const file of ['index.js', 'index.d.ts'])
    writeFileSync(join(dist, 'client', file), "export * from '../clients/library/index.js';\n");
}

/** Without its ending. Scripts start the practice API as dist/simulator/main.js. */
function builtName(path) {
  return path.replace(/^testing\/practice-api\//, 'simulator/').replace(/\.ts$/, '');
}

function findCompiler() {
  try {
    return join(dirname(createRequire(import.meta.url).resolve('typescript/package.json')), 'bin', 'tsc');
  } catch {
    return undefined;
  }
}

/**
 * Joins the sources of the program into a few files, which Node loads faster than hundreds. Packages stay in node_modules, where
 * an audit finds them and a user can patch them.
 */
async function bundleProgram(source) {
  const { build } = await import('esbuild');
  await build({
    entryPoints: entryPoints.map((path) => ({ in: join(source, path), out: builtName(path) })),
    outdir: dist,
    chunkNames: '[name]-[hash]',
    bundle: true,
    packages: 'external',
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    sourcemap: true,
    sourcesContent: false,
    plugins: [prepareModules(source)],
    logLevel: 'warning',
  });
}

/** Modules find files relative to their own URL. In a chunk at the top of dist, each gets the URL that it would have alone. */
function prepareModules(source) {
  return {
    name: 'prepare-modules',
    setup({ onLoad }) {
      onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const builtPath = `${builtName(relative(source, path).replaceAll('\\', '/'))}.js`;
        const text = readFileSync(path, 'utf8');
        return {
          loader: 'ts',
          contents: text.replaceAll('import.meta.url', `new URL('./${builtPath}', import.meta.url).href`),
        };
      });
    },
  };
}

/** Returns the packages that the pages contain. */
async function bundleDashboard(source, target) {
  const { build } = await import('esbuild');
  const options = {
    absWorkingDir: root,
    outdir: target,
    metafile: true,
    // What `import()` loads on demand, and what it shares with the first view.
    chunkNames: 'parts/[name]-[hash]',
    bundle: true,
    splitting: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
    tsconfig: join(source, 'tsconfig.json'),
    logLevel: 'warning',
  };
  const page = await build({
    ...options,
    entryPoints: { dashboard: join(source, 'main.tsx'), style: join(source, 'style.css') },
  });
  // On its own, so that it does not split the files of the first view.
  const worker = await build({
    ...options,
    entryPoints: { 'parts/table-worker': join(source, 'run', 'worker', 'main.ts') },
  });
  for (const file of ['index.html', 'icon.svg', 'reference.html', 'reference.js']) {
    copyFileSync(join(source, file), join(target, file));
  }
  return packagesIn([page.metafile, worker.metafile], root);
}

/** Returns the package that the copied files come from. */
function copySwaggerUi(target) {
  const folder = join(root, 'node_modules', 'swagger-ui-dist');
  copyFileSync(join(folder, 'swagger-ui-bundle.js'), join(target, 'swagger-ui.js'));
  copyFileSync(join(folder, 'swagger-ui.css'), join(target, 'swagger-ui.css'));
  const { name, version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  return { name, version, folder };
}
