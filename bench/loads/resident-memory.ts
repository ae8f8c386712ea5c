/** The resident memory of a process, as Linux reports it. */
import { readFile } from 'node:fs/promises';

/** @param field `VmRSS`: now. `VmHWM`: the most since its start. */
export async function residentMb(pid: number, field: 'VmRSS' | 'VmHWM' = 'VmRSS'): Promise<number> {
  const [, kibibytes] = new RegExp(`${field}:\\s*(\\d+)`).exec(await readFile(`/proc/${pid}/status`, 'utf8'))!;
  return (Number(kibibytes) * 1024) / 1_000_000;
}
