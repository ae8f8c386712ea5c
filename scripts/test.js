/** `npm test`: runs the everyday tier. Further arguments go to tap. If they name files, only these run. */
import { existsSync } from 'node:fs';
import { listTestFiles, tierOf } from '../test/tiers.js';
import { runTap, runTests } from './run-tests.js';

const options = process.argv.slice(2);
const everyday = listTestFiles().filter((file) => tierOf(file) === 'everyday');
await (options.some(existsSync) ? runTap(options) : runTests(everyday, options));
