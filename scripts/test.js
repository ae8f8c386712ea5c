/** `npm test`: runs the everyday tier. Further arguments go to tap. If they name files, only these run. */
import { listTestFiles, tierOf } from '../test/tiers.js';
import { runTap, runTests } from './run-tests.js';

const options = process.argv.slice(2);
const everyday = listTestFiles().filter((file) => tierOf(file) === 'everyday');
// tap refuses a path that does not exist.
const namesFiles = options.some((each) => /^(?!-)(.*[\\/])?test[\\/]/.test(each));
await (namesFiles ? runTap(options) : runTests(everyday, options));
