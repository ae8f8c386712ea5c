/** Each view of a problem follows its row in the catalogue. */
import { readdirSync } from 'node:fs';
import t from 'tap';
import { catalogue, type Kind } from '../../../../src/features/advice/catalogue.ts';
import { problemOf } from '../../../../src/features/advice/obstacle-problems.ts';
import { problem, showToOperator, showToOwner } from '../../../../src/features/advice/problem.ts';
import { outlookOf } from '../../../../src/features/advice/problem-list.ts';
import { conclusionOf } from '../../../../src/features/batches/conclusion.ts';
import { levelsOf } from '../../../../src/features/overview/levels.ts';
import { statusOf } from '../../../../src/features/overview/summary.ts';
import { readDocument } from '../../../support/documents.ts';
import { exampleNow, examples } from '../../../support/obstacles.ts';

const kinds = Object.keys(catalogue) as Kind[];
const ended = { status: 'completed', stream: null, waitsForPerson: false, condition: { cause: null } } as never;

for (const is of kinds) {
  t.test(`the poll, the overview and the alerts follow the row of ${is}`, async (t) => {
    const { poll, overview, step = 'Do this.' } = catalogue[is];
    const facts = { title: 'A title', upstream: 'api', leads: true };
    const found = catalogue[is].step ? problem(is as 'stale', facts) : problem(is, facts, step);
    t.ok(poll ?? overview, 'a view shows it');
    if (poll) {
      const [kind, owner] = poll;
      const asks = owner === 'acts' || owner === 'is_asked';
      t.hasStrict(showToOwner(found), { kind, needs_action: asks, advice: step });
      t.equal(showToOwner({ ...found, needsStep: true }).needs_action, asks || owner === 'by_step');
      t.equal(conclusionOf(ended, outlookOf([found])), owner === 'acts' ? 'action_required' : 'failure');
    }
    if (overview) {
      const [kind, operator] = overview;
      t.hasStrict(showToOperator(found), { kind, needs_action: operator !== 'reads', advice: step });
      t.equal(statusOf([found]), operator === 'reads' ? 'notice' : 'action');
      const levels = levelsOf(undefined, [found], { slots: 0, slotsUsed: 0, unwritten: 0 });
      const alerted = { labels: { kind, upstream: 'api', scope: 'all' }, value: 1 };
      t.strictSame(levels.sluice_upstream_problems, operator === 'is_alerted' ? [alerted] : []);
    }
  });
}

t.test('each kind is raised somewhere', async (t) => {
  const files = readdirSync('src/features/advice').filter((name) => name !== 'catalogue.ts');
  const source = files.map((name) => readDocument(`src/features/advice/${name}`)).join('');
  t.strictSame(
    kinds.filter((is) => !new RegExp(`'${is}'|\\b${is}: '`).test(source)),
    [],
  );
});

t.test('an obstacle of jobs that needs an operator is a problem of their batch too', async (t) => {
  const found = Object.values(examples).flatMap((obstacle) => problemOf(obstacle, exampleNow) ?? []);
  const unlisted = found.filter((each) => showToOperator(each).needs_action && !catalogue[each.is].poll);
  t.strictSame(
    unlisted.map(({ is }) => is),
    ['outcomes_unwritten'],
  );
});
