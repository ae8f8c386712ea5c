import t from 'tap';
import { systemClock } from '../../../src/system/clock.ts';
import { MemoryBudget, MemoryShare } from '../../../src/system/memory-budget.ts';

t.test('an owner gets half of the budget, the next one half of the rest', async (t) => {
  const budget = new MemoryBudget(100, systemClock);
  const takeAll = (owner: string) => {
    let taken = 0;
    while (budget.tryTake(owner, 1)) taken += 1;
    return taken;
  };
  t.equal(takeAll('a'), 50);
  t.equal(takeAll('b'), 25);
  t.equal(budget.roomFor('c'), 25);
});

t.test('what is given back goes to those who wait, in their order; others do not overtake them', async (t) => {
  const budget = new MemoryBudget(100, systemClock);
  budget.add('a', 50);
  const first = budget.take('a', 20, 60_000);
  const second = budget.take('a', 1, 60_000);
  t.equal(budget.tryTake('a', 1), false);
  t.equal(budget.tryTake('b', 20), true, 'another owner does not wait for them');
  budget.give('a', 50);
  t.same(await Promise.all([first, second]), [true, true]);
  t.equal(await budget.take('a', 70, 1), false, 'there was no room in time');
});

t.test('more than the whole budget fits alone', async (t) => {
  const budget = new MemoryBudget(10, systemClock);
  const share = new MemoryShare(budget, 'a');
  t.equal(share.tryTake(20), true);
  t.equal(share.tryTake(1), false);
  share.giveAll();
  t.equal(budget.roomFor('a'), 10);
});
