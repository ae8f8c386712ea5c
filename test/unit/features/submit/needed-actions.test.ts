/** What a callback `needs_action` says about many waits. */
import t from 'tap';
import { type Reported, reportWaits, type Wait } from '../../../../src/features/submit/needed-actions.ts';

const stop = { cause: 'stopped', upstream: 'api', reason: null, status: 401, message: 'no', sinceMs: 5 } as const;

t.test('accounts that do not fit into one body come with the next callbacks, each once', async (t) => {
  const accounts = Array.from({ length: 1_000 }, (_, at) => `${'ü'.repeat(50)}${at}`);
  const waits = accounts.map((account): Wait => ({ ...stop, account }));
  const named: string[] = [];
  let reported: Reported = {};
  for (let news = reportWaits(waits, reported); news !== null; news = reportWaits(waits, reported)) {
    t.ok(Buffer.byteLength(JSON.stringify(news.causes)) < 70_000);
    t.equal(news.causes[0]!.account_count, 1_000);
    named.push(...news.causes[0]!.new_accounts);
    reported = news.reported;
  }
  t.strictSame(named, accounts);
});

t.test('an account with two lanes stands once, and jobs without a partition key have no account', async (t) => {
  const waits = [
    { ...stop, account: 'a' },
    { ...stop, account: 'a', sinceMs: 6, message: 'newer' },
    { ...stop, account: '' },
  ];
  const { causes, reported } = reportWaits(waits, {})!;
  t.strictSame(
    causes.map((each) => [each.message, each.accounts, each.account_count]),
    [['newer', ['a'], 1]],
  );
  t.equal(reportWaits(waits.slice(0, 1), reported), null, 'the end of a wait is no news');
  t.strictSame(reportWaits([{ ...stop, account: '', sinceMs: 7 }], reported)?.causes[0]?.new_accounts, []);
});
