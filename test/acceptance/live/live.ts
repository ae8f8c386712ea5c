/** Live calls through real processes. `--only` selects parts. Needs Linux, nginx, and Python with `requests`. */
import type { Condition, Options, Scene } from '../scene.ts';
import { addedLatency } from './added-latency.ts';
import { killedReplica, leavingCallers } from './lost-callers.ts';
import { privacy } from './privacy.ts';
import { python } from './python.ts';
import { sharedLimit } from './shared-limit.ts';
import { streams } from './streams.ts';

const parts: Readonly<Record<string, Condition>> = {
  python,
  streams,
  limit: sharedLimit,
  leave: leavingCallers,
  kill: killedReplica,
  privacy,
  latency: addedLatency,
};

export async function live(scene: Scene, options: Options): Promise<void> {
  const names = options.only ?? Object.keys(parts);
  if (!names.every((name) => Object.hasOwn(parts, name)))
    throw new Error(`--only takes ${Object.keys(parts).join(', ')}`);
  for (const name of names) {
    console.log(name);
    await parts[name]!(scene, options);
  }
}
