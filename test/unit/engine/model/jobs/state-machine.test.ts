import t from 'tap';
import type { JobState } from '../../../../../src/engine/model/jobs/job.ts';
import {
  canCancelNow,
  isEnded,
  isLegalTransition,
  transitions,
} from '../../../../../src/engine/model/jobs/state-machine.ts';

const states: readonly JobState[] = [
  'scheduled',
  'ready',
  'running',
  'succeeded',
  'failed',
  'held',
  'cancelled',
  'expired',
];

t.test('a state has ended where nothing but a person moves it', async (t) => {
  t.same(states.filter(isEnded), ['succeeded', 'failed', 'cancelled', 'expired']);
});

t.test(
  'only a new judgement undoes a success; nothing starts but from ready; an expired outcome that is unknown can only be held',
  async (t) => {
    t.same(
      states.filter((to) => isLegalTransition('succeeded', to)),
      ['failed', 'held'],
    );
    t.same(
      transitions.filter(({ to }) => to === 'running').map(({ from }) => from),
      ['ready'],
    );
    t.equal(isLegalTransition('running', 'expired'), false);
  },
);

t.test('a receipt can end a job in any state, and a person can cancel any job that waits', async (t) => {
  const into = (state: JobState) => transitions.filter(({ to }) => to === state).map(({ from }) => from);
  t.same(into('succeeded').sort(), ['cancelled', 'expired', 'failed', 'held', 'ready', 'running', 'scheduled']);
  t.same(into('cancelled').sort(), ['held', 'ready', 'running', 'scheduled']);
  t.same(states.filter(canCancelNow), ['scheduled', 'ready', 'held']);
});

t.test('every state can be reached from acceptance, and every unfinished one can end', async (t) => {
  const reach = (from: JobState | null): Set<JobState> => {
    const seen = new Set<JobState>();
    const visit = (state: JobState | null) => {
      for (const { to } of transitions.filter((transition) => transition.from === state)) {
        if (!seen.has(to)) {
          seen.add(to);
          visit(to);
        }
      }
    };
    visit(from);
    return seen;
  };
  t.same([...reach(null)].sort(), [...states].sort());
  for (const state of states) t.equal(isEnded(state) || reach(state).has('succeeded'), true, state);
});

t.test('each pair of states stands once in the table', async (t) => {
  const pairs = transitions.map(({ from, to }) => `${from} ${to}`);
  t.equal(new Set(pairs).size, pairs.length);
});
