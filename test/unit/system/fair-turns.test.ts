import t from 'tap';
import { endOfTurn } from '../../../src/system/clock.ts';
import { FairTurns } from '../../../src/system/fair-turns.ts';

/** Work that goes on until the test ends it; names of work in the order in which it started. */
function setup(turns: FairTurns) {
  const started: string[] = [];
  const ends = new Map<string, () => void>();
  return {
    started,
    ask(owner: string, name: string) {
      return turns.run(owner, () => {
        started.push(name);
        return new Promise<void>((resolve) => ends.set(name, resolve));
      });
    },
    end: (name: string) => ends.get(name)!(),
  };
}

t.test('an owner who asks for many turns delays another by one', async (t) => {
  const { started, ask, end } = setup(new FairTurns(1));
  const all = [ask('a', 'a1'), ask('a', 'a2'), ask('a', 'a3'), ask('b', 'b1'), ask('a', 'a4')];
  for (const [n, name] of ['a1', 'a2', 'b1', 'a3', 'a4'].entries()) {
    await endOfTurn();
    t.equal(started[n], name);
    end(name);
    await all[['a1', 'a2', 'a3', 'b1', 'a4'].indexOf(name)];
  }
});

t.test('an owner has `maxEach` turns at once, and leaves the others free', async (t) => {
  const { started, ask } = setup(new FairTurns(3, 2));
  void ask('a', 'a1');
  void ask('a', 'a2');
  void ask('a', 'a3');
  void ask('b', 'b1');
  await endOfTurn();
  t.same(started, ['a1', 'a2', 'b1']);
});

t.test('work that fails gives its turn back', async (t) => {
  const turns = new FairTurns(1);
  await t.rejects(turns.run('a', () => Promise.reject(new Error('failed'))));
  t.equal(await turns.run('a', async () => 'next'), 'next');
});
