/** What `sluice presets NAME --unattended` prints. */
import t from 'tap';
import { checkDefinitions } from '../../../src/engine/decisions/definitions/check-config-file.ts';
import { withoutCredentials } from '../../../src/engine/decisions/definitions/given-credentials.ts';
import { readAnswer } from '../../../src/engine/decisions/outcome/meaning.ts';
import { upstreamSchema } from '../../../src/engine/model/definitions/definitions.ts';
import {
  findPreset,
  forAccounts,
  forGateway,
  forUnattended,
  listPresets,
  type Preset,
} from '../../../src/features/definitions/presets.ts';
import { answerOf, presetCases } from '../../support/preset-cases.ts';

t.test('every form of every preset is a valid file that tries for a day', async (t) => {
  const presets = listPresets().flatMap((each) => [
    each,
    forGateway(each),
    ...(each.account ? [forAccounts(each)] : []),
  ]);
  for (const { name, definitions, secrets, probe } of presets.map(forUnattended)) {
    const known = { upstreams: new Set<string>(), queues: new Set<string>() };
    t.same(checkDefinitions(definitions, known, { secrets: new Set(secrets) }), [], name);
    const upstreams = Object.entries(definitions.upstreams);
    t.ok(upstreams.every(([, { retry }]) => retry?.for_s === 86_400));
    const probed = upstreams.filter(([, { outage }]) => outage?.probe_path).map(([upstream]) => upstream);
    t.strictSame(probed, probe?.upstreams ?? []);
  }
});

t.test('without the flag, a preset that states its attempts still tries for a day', async (t) => {
  for (const { name, definitions } of listPresets().map(forGateway)) {
    for (const { retry } of Object.values(definitions.upstreams)) {
      t.equal(retry?.for_s, retry?.max_attempts && 86_400, name);
    }
  }
});

t.test('a stop ends by itself, unless the provider has banned the account', async (t) => {
  const waiting = presetCases().filter((each) => {
    const definition = forUnattended(findPreset(each.preset)!).definitions.upstreams[each.upstream]!;
    const upstream = upstreamSchema.parse(withoutCredentials(definition));
    const { meaning, rule } = readAnswer(answerOf(each), upstream, 0);
    return meaning === 'stop' && rule !== null && upstream.rules[rule]!.probe_s === undefined;
  });
  t.strictSame(
    waiting.map(({ preset, when }) => `${preset}: ${when}`),
    [
      'anthropic: a disabled organization',
      'anthropic: an organization on hold',
      'gemini: a suspended project',
      'gemini: an account that has broken the use policy',
      'github: a suspended account',
      'notion: a blocked connection',
      'openai: a deactivated account',
      'openai: terminated access',
      'ses: a suspended account',
      'shopify: an inactive shop',
      'shopify: a locked shop',
      'twilio: an account that is not active',
    ],
  );
});

t.test('only the flag adds a first wait, and a rule keeps its own', async (t) => {
  const waitAfter = (status: number, { name, definitions }: Preset) =>
    definitions.upstreams[name]!.rules!.find((rule) => rule.status === status)!.probe_s;
  const ses = findPreset('ses')!;
  t.equal(waitAfter(403, forUnattended(ses)), 60);
  t.equal(waitAfter(403, ses), undefined);
  t.equal(waitAfter(402, forUnattended(findPreset('anthropic')!)), 300);
});
