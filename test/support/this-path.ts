/** The path of the test file that is running. Benchmarks load this too, so it must not import tap, which would end them after 30 s. */
import { isWithin } from '../tiers.js';

let thisPath = '';

export function setThisPath(path: string): void {
  thisPath = path;
}

/** @param paths folders below `test` */
export function isThisFileIn(...paths: string[]): boolean {
  return paths.some((path) => isWithin(thisPath, path));
}
