/**
 * A reporter for tap: a line for each suite, each failure, the slowest files, and the totals. Outside a terminal, tap's own
 * reporters print every assertion, or a new frame for each. `.tap/test-results` has the whole output.
 */
import { Transform } from 'node:stream';
import { Parser } from 'tap-parser';
import { stringify } from 'yaml';

/** One bug can fail thousands of assertions. */
const maxFailuresShown = 30;
const slowestShown = 20;

export default class Reporter extends Transform {
  #parser = new Parser();
  #counts = { passed: 0, failed: 0, skipped: 0 };
  #failedBeforeSuite = 0;
  #seen = new WeakSet();
  /** The seconds of each file, from the comments of `runSuite`. */
  #seconds = new Map();

  constructor() {
    super();
    this.#parser.on('result', (result) => this.#count(result));
    this.#parser.on('line', (line) => {
      const [, path, seconds] = /^ *# (\S+\.test\.ts) \(([\d.]+) s\)$/.exec(line.trimEnd()) ?? [];
      if (path !== undefined) this.#seconds.set(path, Number(seconds));
    });
    this.#parser.on('assert', (suite) => this.#ended(suite));
    // test/slow.ts starts suites of its own.
    this.#parser.on('child', (child) =>
      child.on('assert', (each) => each.name.endsWith('suite.ts') && this.#ended(each)),
    );
  }

  #ended(suite) {
    // A process can fail although none of its assertions has.
    if (!suite.ok && this.#counts.failed === this.#failedBeforeSuite) this.#count(suite);
    this.#failedBeforeSuite = this.#counts.failed;
    this.push(`${suite.ok ? 'ok' : 'FAILED'} ${suite.name} (${Math.round(suite.time / 1000)} s)\n`);
  }

  #count(result) {
    if (this.#seen.has(result)) return;
    this.#seen.add(result);
    const { ok, skip, fullname, diag } = result;
    if (ok) this.#counts[skip ? 'skipped' : 'passed'] += 1;
    else this.#counts.failed += 1;
    if (!ok && this.#counts.failed <= maxFailuresShown)
      this.push(`\nnot ok ${fullname}\n${stringify(diag, { lineWidth: 0 }).slice(0, 4_000)}\n`);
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
    const slowest = [...this.#seconds].sort(([, a], [, b]) => b - a).slice(0, slowestShown);
    if (slowest.length > 0) this.push('\nSlowest files:\n');
    for (const [path, seconds] of slowest) this.push(`${seconds.toFixed(0).padStart(5)} s  ${path}\n`);
    const totals = Object.entries(this.#counts).map(([name, count]) => `${count} ${name}`);
    done(null, `\nTotal: ${totals.join(', ')}\nTime: ${Math.round(process.uptime())} s\n`);
  }
}
