/**
 * `node scripts/with-pauses.js [--seed N] -- COMMAND…` runs a command as on a stalling machine: it pauses one process of the
 * command after the other, each for up to 3 s. It needs Linux, and exits with the code of the command.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';

const longestPauseMs = 3_000;
const longestGapMs = 2_000;

const { values, positionals } = parseArgs({ allowPositionals: true, options: { seed: { type: 'string' } } });
if (positionals.length === 0) {
  console.error('Usage: node scripts/with-pauses.js [--seed N] -- COMMAND…');
  process.exit(2);
}
const { seed = String(Date.now()) } = values;
let [draws, pauses] = [0, 0];
const random = () => createHash('sha256').update(`${seed} ${draws++}`).digest().readUInt32BE() / 2 ** 32;

const command = spawn(positionals[0], positionals.slice(1), { stdio: 'inherit' });
let paused;
for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => command.kill(name));
command.on('exit', (code) => {
  if (paused !== undefined) signal(paused, 'SIGCONT');
  console.error(`${pauses} pauses in ${Math.round(process.uptime())} s, with the seed ${seed}`);
  process.exit(code ?? 1);
});

for (;;) {
  const before = new Map(treeOf(command.pid).map(({ pid, ticks }) => [pid, ticks]));
  await setTimeout(random() * longestGapMs);
  // Most processes are idle sessions of PostgreSQL, whose pause would test nothing.
  const busy = treeOf(command.pid).filter(({ pid, ticks, state }) => state !== 'T' && ticks !== before.get(pid));
  paused = busy[Math.floor(random() * busy.length)]?.pid;
  if (paused === undefined) continue;
  signal(paused, 'SIGSTOP');
  pauses += 1;
  await setTimeout(random() * longestPauseMs);
  signal(paused, 'SIGCONT');
}

/** A process and its descendants. */
function treeOf(root) {
  const all = readdirSync('/proc').map(Number).filter(Boolean).flatMap(readProcess);
  const tree = all.filter(({ pid }) => pid === root);
  for (const { pid } of tree) tree.push(...all.filter(({ parent }) => parent === pid));
  return tree;
}

/** proc_pid_stat(5) lists the fields. A process that has just ended gives an empty list. */
function readProcess(pid) {
  try {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1).split(' ');
    return [{ pid, state: fields[0], parent: Number(fields[1]), ticks: Number(fields[11]) + Number(fields[12]) }];
  } catch {
    return [];
  }
}

function signal(pid, name) {
  try {
    process.kill(pid, name);
  } catch {
    // The process has ended.
  }
}
