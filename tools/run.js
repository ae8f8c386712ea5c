/** `node tools/run.js PROGRAM [ARGUMENT…]` runs a program of these packages in the current folder, and installs them first if needed. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import './install.js';

const packages = new Map([
  ['biome', '@biomejs/biome'],
  ['cspell', 'cspell'],
  ['drizzle-kit', 'drizzle-kit'],
]);
const [program, ...args] = process.argv.slice(2);
if (!packages.has(program)) {
  process.stderr.write(`Usage: node tools/run.js ${[...packages.keys()].join('|')} [ARGUMENT…]\n`);
  process.exit(1);
}

const manifest = new URL(`node_modules/${packages.get(program)}/package.json`, import.meta.url);
const file = fileURLToPath(new URL(JSON.parse(readFileSync(manifest, 'utf8')).bin[program], manifest));
process.exitCode = spawnSync(process.execPath, [file, ...args], { stdio: 'inherit' }).status ?? 1;
