/** The version of Sluice, such as `1.2.3`, and the major version of Node that it needs. Both come from package.json. */
import { readFileSync } from 'node:fs';

const manifest = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));
export const version: string = manifest.version;
export const oldestNode: number = Number(manifest.engines.node.replace('>=', ''));
