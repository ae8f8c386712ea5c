/** Drawn histories of a pool with imitated sessions. The test decides when time passes, and how each opening and loan ends. */
import { EventEmitter } from 'node:events';
import t from 'tap';
import type { Client } from '../../../src/db/client.ts';
import { type Loan, Pool } from '../../../src/db/pool.ts';
import { PoolRule, type Purpose } from '../../../src/db/pool-rule.ts';
import { DatabaseUnavailableError } from '../../../src/db/unavailable.ts';
import { endOfTurn } from '../../../src/system/clock.ts';
import { deadlines } from '../../../src/system/deadlines.ts';
import { draw } from '../../../src/testing/practice-api/draw.ts';
import { expectError, testLogger } from '../../support/log.ts';
import { seed } from '../../support/seed.ts';

const purposes: readonly Purpose[] = ['requests', 'claims', 'settles'];
const turnMs = 15_000;
const logger = testLogger('warn', { write: () => undefined });

class Session extends EventEmitter {
  state: 'opening' | 'open' | 'ended' = 'opening';
  readonly socket = Object.assign(new EventEmitter(), { setTimeout() {}, destroy() {} });
  readonly connection = { stream: this.socket };
  endOpening: (error?: Error) => void = () => undefined;
  ends = 0;

  connect(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.endOpening = (error) => {
        this.state = 'open';
        if (error === undefined) resolve();
        else reject(error);
      };
    });
  }

  end(callback: () => void): void {
    this.state = 'ended';
    this.ends += 1;
    queueMicrotask(callback);
  }
}

/** Returns the broken rules, and how the callers have fared. */
async function play(history: number) {
  let draws = 0;
  const pick = <T>(choices: readonly T[]): T =>
    choices[Math.floor(draw(seed, `pool ${history} ${draws++}`) * choices.length)]!;
  const max = pick([1, 2, 3, 10]);
  const broken = new Set<string>();
  const sessions: Session[] = [];
  const inState = (state: Session['state']) => sessions.filter((session) => session.state === state);
  const [loans, released] = [new Set<Loan>(), [] as Loan[]];
  const counts = { callers: 0, served: 0, refused: 0, acquired: 0, released: 0 };
  const sleepers: Array<() => void> = [];
  let nowMs = 0;
  const pool = new Pool({
    max,
    logger,
    rule: new PoolRule(200),
    limits: { ...deadlines, turnMs },
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs, sleep: () => new Promise((wake) => sleepers.push(wake)) },
    newClient() {
      sessions.push(new Session());
      if (sessions.length - inState('ended').length > max) broken.add('more sessions than the bound');
      return sessions.at(-1) as unknown as Client;
    },
  });
  pool.on('acquire', (client) => {
    counts.acquired += 1;
    if ((client as unknown as Session).state !== 'open') broken.add('a session is lent, but not open');
  });
  pool.on('release', () => counts.released++);

  const call = () => {
    counts.callers += 1;
    pool.connect(pick(purposes)).then(
      (loan) => {
        counts.served += 1;
        if ([...loans].some(({ client }) => client === loan.client)) broken.add('two callers have one session');
        loans.add(loan);
      },
      (error) => {
        counts.refused += 1;
        if (!(error instanceof DatabaseUnavailableError)) broken.add(`a refusal with ${error}`);
      },
    );
  };
  const release = (loan: Loan | undefined) => {
    if (loan === undefined) return;
    if (loans.delete(loan)) released.push(loan);
    loan.release(pick(['keep', 'keep', 'keep', 'renew', 'close']));
  };
  const pass = (ms: number) => {
    nowMs += ms;
    for (const wake of sleepers.splice(0)) wake();
  };
  const failure = () => Object.assign(new Error('failed'), { code: pick(['53300', '28P01', 'ECONNREFUSED']) });
  const usual = [
    call,
    () => release(pick([...loans])),
    () => pick(inState('opening'))?.endOpening(),
    () => pass(pick([20, 20, 300, 1_500, 6_000])),
  ];
  const rare = [
    () => release(pick(released)),
    () => pick(inState('opening'))?.endOpening(failure()),
    () => pick(inState('open'))?.emit('error', failure()),
    () => pick(inState('open'))?.socket.emit('timeout'),
    () => pick([() => pool.dropIdle(), () => pool.renewAll()])(),
  ];
  const step = async (event: () => unknown) => {
    event();
    await endOfTurn();
    await endOfTurn();
  };
  for (let nth = 0; nth < 150; nth++) await step(pick([...usual, ...usual, ...usual, ...rare]));

  if (pick([true, false])) {
    await step(() => pass(turnMs));
    if (counts.served + counts.refused < counts.callers) broken.add('a caller waits beyond its time');
  }
  let hasEnded = false;
  await step(() => pool.end().then(() => (hasEnded = true)));
  await step(call);
  if (hasEnded && [...loans].some(({ client }) => (client as unknown as Session).state === 'open'))
    broken.add('the end does not wait for a loan');
  for (const session of inState('opening')) await step(() => session.endOpening(pick([undefined, failure()])));
  for (const loan of loans) await step(() => release(loan));

  if (!hasEnded) broken.add('the pool does not end');
  if (counts.served + counts.refused !== counts.callers) broken.add('a caller is neither served nor refused');
  if (counts.acquired !== counts.served) broken.add('a session is lent to a caller that has left');
  if (counts.released !== counts.served) broken.add('a loan does not end once');
  if (sessions.some(({ ends }) => ends !== 1)) broken.add('a session is not closed once');
  return { broken: [...broken].map((rule) => `history ${history}: ${rule}`), ...counts };
}

t.test(`each caller is served or refused once, the bound holds, and no session leaks (seed ${seed})`, async (t) => {
  expectError(t, /an idle PostgreSQL connection was lost|a spare PostgreSQL connection/);
  const histories = await Promise.all(Array.from({ length: 300 }, (_, history) => play(history)));
  t.strictSame(histories.flatMap(({ broken }) => broken).slice(0, 5), []);
  t.ok(histories.filter(({ served, refused }) => served > 5 && refused > 5).length > 100, 'both ends are common');
});
