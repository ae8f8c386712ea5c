/**
 * A reporter for tap: each failure, a line for each process, the time of each suite, and the totals. Outside a terminal, tap's own
 * reporters print every assertion, or a new frame for each. `.tap/test-results` has the whole output.
 */
import { Transform } from 'node:stream';
import { Parser } from 'tap-parser';
import { stringify } from 'yaml';
import { processorSeconds } from './processor-time.js';

/** One bug can fail thousands of assertions. */
const maxFailuresShown = 30;
const slowestShown = 3;
/** The comments of `runFile` (queue.ts), before and after a file. */
const fileComment = /^ *# (test\/\S+\.test\.ts)(?: \(([\d.]+) s, ([\d.]+) s of processor time\))?$/;

export default class Reporter extends Transform {
  #parser = new Parser();
  #counts = { passed: 0, failed: 0, skipped: 0 };
  #failedBeforeProcess = 0;
  #seen = new WeakSet();
  #path = '';
  #files = [];

  constructor() {
    super();
    this.#parser.on('result', (result) => this.#count(result));
    this.#parser.on('line', (line) => {
      const [, path, seconds, used] = fileComment.exec(line.trimEnd()) ?? [];
      if (path !== undefined) this.#path = seconds === undefined ? path : '';
      if (seconds !== undefined) this.#files.push({ path, seconds: Number(seconds), used: Number(used) });
    });
    this.#parser.on('assert', (ended) => this.#endProcess(ended));
  }

  #endProcess(ended) {
    // A process can fail although none of its assertions has.
    if (!ended.ok && this.#counts.failed === this.#failedBeforeProcess) this.#count(ended);
    this.#failedBeforeProcess = this.#counts.failed;
    this.#path = '';
    this.push(`${ended.ok ? 'ok' : 'FAILED'} ${ended.name} (${Math.round(ended.time / 1000)} s)\n`);
  }

  #count(result) {
    if (this.#seen.has(result)) return;
    this.#seen.add(result);
    const { ok, skip, fullname, diag } = result;
    // The other processes have emptied its queue.
    if (skip && /process-\d+\.js$/.test(result.name)) return;
    if (ok) this.#counts[skip ? 'skipped' : 'passed'] += 1;
    else this.#counts.failed += 1;
    if (ok || this.#counts.failed > maxFailuresShown) return;
    const name = this.#path === '' ? fullname : fullname.replace(/^\S+/, this.#path);
    this.push(`\nnot ok ${name}\n${stringify(diag, { lineWidth: 0 }).slice(0, 4_000)}\n`);
  }

  _transform(chunk, _encoding, done) {
    this.#parser.write(chunk);
    done();
  }

  _flush(done) {
    this.#parser.end();
    if (this.#counts.passed + this.#counts.failed === 0) {
      this.push('No test has run. `--grep` matches the titles of top-level tests.\n');
      process.exitCode = 1;
    }
    if (this.#files.length > 0) this.push(describeSuites(this.#files));
    const totals = Object.entries(this.#counts).map(([name, count]) => `${count} ${name}`);
    const time = `${Math.round(process.uptime())} s, and ${Math.round(processorSeconds())} s of processor time`;
    done(null, `\nTotal: ${totals.join(', ')}\nTime: ${time}\n`);
  }
}

/** A suite is a folder of `test`, or one of the slow tests' own folders. The most expensive comes first. */
function describeSuites(files) {
  const suites = new Map();
  for (const file of files.toSorted((a, b) => b.used - a.used)) {
    const [path] = /^test\/((e2e|system)\/[^/]+(?=\/)|[^/]+)/.exec(file.path);
    const suite = suites.get(path) ?? { path, seconds: 0, used: 0, files: [] };
    suite.seconds += file.seconds;
    suite.used += file.used;
    suite.files.push(file);
    suites.set(path, suite);
  }
  const line = ({ used, seconds, path }, indent) =>
    `${used.toFixed(0).padStart(7)} s ${seconds.toFixed(0).padStart(5)} s  ${indent}${path}\n`;
  const lines = [...suites.values()]
    .sort((a, b) => b.used - a.used)
    .flatMap((suite) => [line(suite, ''), ...suite.files.slice(0, slowestShown).map((file) => line(file, '  '))]);
  return `\nprocessor    time  suite, and its slowest files\n${lines.join('')}`;
}
