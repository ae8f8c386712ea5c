/** The processor time of this process and all its descendants, such as its PostgreSQL and the services that it has started. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';

/** The unit of /proc, which Linux fixes at 100 for programs. */
const ticksPerSecond = 100;

/** Without Linux's /proc, it counts this process alone. */
export function processorSeconds() {
  if (!existsSync('/proc/self/stat')) {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  }
  const processes = readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? readProcess(name) : []));
  const tree = processes.filter(({ pid }) => pid === process.pid);
  for (const { pid } of tree) tree.push(...processes.filter(({ parent }) => parent === pid));
  return tree.reduce((sum, { ticks }) => sum + ticks, 0) / ticksPerSecond;
}

/** The fields are those of proc_pid_stat(5). A process inherits the times of each child that it has waited for. */
function readProcess(pid) {
  let stat;
  try {
    stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  } catch {
    // It has just ended.
    return [];
  }
  const fields = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .map(Number);
  const [user, system, childrenUser, childrenSystem] = fields.slice(11, 15);
  return [{ pid: Number(pid), parent: fields[1], ticks: user + system + childrenUser + childrenSystem }];
}
