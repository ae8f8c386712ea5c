/** What happens to a row, for each kind of earlier call and each option. */
import t from 'tap';
import { membersByPath, overlap } from '../../../../../src/clients/spreadsheet/submission/body-members.ts';
import type { KnownCall } from '../../../../../src/clients/spreadsheet/submission/decide-row.ts';
import {
  decideWithGuards,
  type GuardedRow,
  type GuardOptions,
} from '../../../../../src/clients/spreadsheet/submission/row-guards.ts';

function said(row: GuardedRow, wishes: GuardOptions): string {
  const decision = decideWithGuards(row, wishes);
  const words = [decision.kind, decision.action, 'why' in decision && decision.why, decision.recordsDone && '+done'];
  return words.filter(Boolean).join(' ');
}

const same = (state: KnownCall['state'], more = {}): KnownCall => ({ state, match: 'same', ...more });
const edited = (state: KnownCall['state'], more = {}): KnownCall => ({ state, match: 'edited', ...more });
const reshaped = (state: KnownCall['state'], more = {}): KnownCall => ({ state, match: 'reshaped', ...more });
const rekeyed = (state: KnownCall['state']): KnownCall => ({ state, match: 'rekeyed' });
const unknown = { isOutcomeUnknown: true };
const otherHeaders = { hasOtherHeaders: true };
const replace = { replace: true };

/** The call, the options, the decision for a PUT, and that for a POST if it differs. */
const cases: Array<[KnownCall | undefined, GuardOptions, string, string?]> = [
  [undefined, {}, 'new send'],
  [same('succeeded'), {}, 'unchanged answer'],
  [same('succeeded'), { retry: true, held: 'retry' }, 'unchanged answer'],
  [same('running'), {}, 'unchanged answer'],
  [same('waiting'), {}, 'unchanged continue'],
  [same('failed'), { held: 'retry' }, 'unchanged answer'],
  [same('failed'), { retry: true }, 'unchanged retry'],
  [same('failed', { isDismissed: true }), { retry: true }, 'unchanged answer'],
  [same('held'), { retry: true }, 'unchanged answer'],
  [same('held'), { held: 'retry' }, 'unchanged retry'],
  [same('held'), { held: 'done' }, 'unchanged answer +done'],
  [same('held', { isHeldForEarlier: true }), { held: 'done' }, 'unchanged retry', 'unchanged answer +done'],
  [same('succeeded', { isOutdated: true }), {}, 'unchanged answer'],
  [same('waiting', { isOutdated: true }), {}, 'unchanged continue'],
  [same('waiting', otherHeaders), {}, 'unchanged send', 'unchanged report headers'],
  [same('waiting', otherHeaders), replace, 'unchanged send', 'unchanged report headers'],
  [same('failed', { ...otherHeaders, isOutdated: true }), { retry: true }, 'unchanged send', 'unchanged replace'],
  [same('failed', { isOutdated: true }), { retry: true }, 'unchanged replace'],
  [edited('failed'), {}, 'changed send', 'changed replace'],
  [edited('failed'), replace, 'changed replace'],
  [edited('failed', otherHeaders), replace, 'changed send'],
  [edited('waiting'), {}, 'changed send', 'changed report waiting'],
  [edited('waiting'), replace, 'changed replace'],
  [edited('waiting', otherHeaders), {}, 'changed send', 'changed report headers'],
  [edited('waiting', otherHeaders), replace, 'changed send', 'changed report headers'],
  [edited('waiting', otherHeaders), { replace: true, isLocal: true }, 'changed send'],
  [edited('waiting', { hasUnknownHeaders: true }), replace, 'changed report headers'],
  [edited('waiting', unknown), replace, 'changed send', 'changed report held'],
  [edited('waiting', { waitsAtConflict: true }), replace, 'changed send', 'changed report held'],
  [edited('waiting', { ...unknown, waitsAtConflict: true }), { held: 'retry' }, 'changed replace'],
  [edited('succeeded'), {}, 'changed send', 'changed report edited'],
  [edited('succeeded'), { retry: true, held: 'retry', columns: 'new' }, 'changed send', 'changed report edited'],
  [edited('running'), { ...replace, held: 'retry' }, 'changed send', 'changed report running'],
  [edited('held'), { ...replace, retry: true }, 'changed report held'],
  [edited('held'), { isSubmit: true }, 'changed send', 'changed report held'],
  [edited('held'), { held: 'retry' }, 'changed replace'],
  [edited('held'), { held: 'done' }, 'changed send +done', 'changed report edited +done'],
  [edited('failed', unknown), { ...replace, retry: true }, 'changed send', 'changed report held'],
  [edited('failed', unknown), { held: 'retry' }, 'changed replace'],
  [same('succeeded'), { again: true }, 'unchanged send'],
  [same('held'), { again: true }, 'unchanged send'],
  [same('waiting'), { again: true }, 'unchanged continue'],
  [same('running'), { again: true }, 'unchanged answer'],
  [edited('succeeded'), { again: true }, 'changed send'],
  [edited('waiting'), { again: true }, 'changed send', 'changed report waiting'],
  [edited('waiting'), { ...replace, again: true }, 'changed replace'],
];

t.test('the newest call of a row decides', async (t) => {
  for (const [call, wishes, put, post = put] of cases) {
    const decisions = ['PUT', 'POST'].map((method) => said({ method, call }, wishes));
    t.same(decisions, [put, post], JSON.stringify([call, wishes]));
  }
});

t.test('an overwritten call counts as another request', async (t) => {
  const states = ['succeeded', 'failed', 'waiting', 'held', 'running'] as const;
  t.same(
    states.map((state) => said({ method: 'PATCH', call: same(state, { isOverwritten: true }) }, {})),
    ['changed send', 'changed send', 'unchanged continue', 'changed report held', 'unchanged answer'],
  );
});

t.test('--replace drops no write, and lets no row pass a later call', async (t) => {
  const rows: Array<Omit<GuardedRow, 'method'>> = [
    { call: edited('waiting', { writesMore: true }) },
    { call: edited('failed', { isOvertaken: true }) },
    { call: edited('waiting', { isOrdered: true }), hasNewerCall: true },
  ];
  for (const row of rows) t.equal(said({ method: 'PATCH', ...row }, replace), 'changed send', JSON.stringify(row));
});

t.test('a row is reported while a call without its ordering key could land after it', async (t) => {
  const rows: Array<[KnownCall | undefined, 'own' | 'other', GuardOptions, string]> = [
    [edited('waiting'), 'own', {}, 'changed report waiting'],
    [edited('waiting'), 'own', replace, 'changed replace'],
    [edited('waiting'), 'own', { isFifo: true }, 'changed send'],
    [edited('waiting', { writesMore: true }), 'own', {}, 'changed report behind'],
    [edited('waiting', unknown), 'own', replace, 'changed report held'],
    [edited('running'), 'own', replace, 'changed report running'],
    [edited('waiting'), 'other', replace, 'changed report behind'],
    [undefined, 'other', {}, 'new report behind'],
    [same('succeeded'), 'other', {}, 'unchanged answer'],
  ];
  for (const [call, unorderedCall, wishes, decision] of rows) {
    t.equal(said({ method: 'PUT', call, unorderedCall }, wishes), decision, JSON.stringify([call, wishes]));
  }
});

t.test('a POST that may have taken effect in another form is sent only on request', async (t) => {
  const posts: Array<[Omit<GuardedRow, 'method'>, GuardOptions, string]> = [
    [{ call: reshaped('succeeded') }, {}, 'changed report reshaped'],
    [{ call: reshaped('succeeded') }, { columns: 'same' }, 'unchanged answer'],
    [{ call: reshaped('succeeded') }, { columns: 'new' }, 'new send'],
    [{ call: reshaped('succeeded', { hasKeyCell: true }) }, { columns: 'new' }, 'changed report reshaped'],
    [{ call: reshaped('held') }, { columns: 'same', held: 'retry' }, 'unchanged replace'],
    [{ call: reshaped('failed') }, {}, 'new send'],
    [{ call: reshaped('failed', { hasKeyCell: true }) }, {}, 'changed replace'],
    [{ call: rekeyed('succeeded') }, {}, 'changed report rekeyed'],
    [{ call: rekeyed('succeeded') }, { columns: 'new' }, 'new send'],
    [{ call: rekeyed('succeeded') }, { columns: 'same' }, 'changed report rekeyed'],
    [{ call: rekeyed('failed') }, {}, 'new send'],
    [{ call: rekeyed('waiting') }, replace, 'changed report rekeyed'],
    [{ call: rekeyed('waiting') }, { columns: 'same' }, 'changed report rekeyed'],
    [{ shown: 'succeeded' }, { retry: true, held: 'retry' }, 'unchanged keep kept'],
    [{ shown: 'succeeded', mayBeEdited: true }, {}, 'changed report shown'],
    [{ shown: 'succeeded', call: reshaped('succeeded') }, { columns: 'new' }, 'unchanged keep kept'],
    [{ shown: 'succeeded' }, { again: true }, 'new send'],
    [{ shown: 'held' }, {}, 'unchanged report shown-held'],
    [{ shown: 'held' }, { held: 'retry' }, 'unchanged send'],
    [{ shown: 'held' }, { held: 'done' }, 'unchanged keep done'],
  ];
  for (const [row, wishes, decision] of posts) {
    t.equal(said({ method: 'POST', ...row }, wishes), decision, JSON.stringify([row, wishes]));
  }
  t.equal(said({ method: 'PATCH', shown: 'succeeded' }, {}), 'new send');
});

t.test('bodies overlap if they write the same member', async (t) => {
  const pairs: Array<[unknown, unknown, boolean]> = [
    [{ a: 1, b: 1 }, { b: 2 }, true],
    [{ a: 1 }, { ab: 1 }, false],
    [{ in: { a: 1 } }, { in: { b: 1 } }, false],
    [{ in: { a: 1 } }, { in: null }, true],
    [{ in: { a: 1 } }, { 'in/a': 1 }, false],
    [[{ op: 'remove', path: '/a' }], [{ op: 'remove', path: '/b' }], false],
    [[{ op: 'remove', path: '/a' }], { a: 1 }, true],
    [undefined, { a: 1 }, true],
  ];
  const pathsOf = (body: unknown) => [...membersByPath(body).keys()];
  for (const [one, other, overlaps] of pairs) {
    t.equal(overlap(pathsOf(one), pathsOf(other)), overlaps, JSON.stringify([one, other]));
  }
});
