/** The definitions that the first run makes of the presets. They are only stored: no call is made. */
import t from 'tap';
import {
  caveatsOf,
  planOfPreset,
  secretHeaders,
  takesToken,
  withToken,
} from '../../../../src/clients/dashboard/forms/plan.ts';
import type { Preset } from '../../../../src/clients/library/generated/api-types.ts';
import { presetNames } from '../../../../src/features/definitions/presets.ts';
import { createTestApp } from '../../../support/app.ts';
import { useClaims } from '../../../support/claims.ts';

t.test('with packs=true, the service lists only presets with their bulk endpoints', async (t) => {
  const { app } = await createTestApp(t, (await useClaims(t)).database);
  const { items } = (await app.inject('/admin/presets?packs=true')).json<{ items: Preset[] }>();
  t.equal(items.length, 6);
  for (const { name, definitions } of items) t.ok(definitions.upstreams[name]?.packs, name);
  t.notMatch((await app.inject('/admin/presets')).body, /"packs"/);
});

t.test('the service lists every preset, and accepts its definitions without any variable', async (t) => {
  const { app } = await createTestApp(t, (await useClaims(t)).database);
  const presets = (await app.inject('/admin/presets')).json<{ items: Preset[] }>().items;
  t.same(
    presets.map(({ name }) => name),
    presetNames(),
  );
  t.same(
    presets.filter((preset) => !takesToken(preset)).map(({ name }) => name),
    ['ses'],
  );
  for (const preset of presets.filter(takesToken)) {
    const [carrier, ...others] = secretHeaders(preset);
    t.match(carrier?.[1], /^(\S+ )?\$\{\w+\}$/, `the token of ${preset.name} is the end of a header`);
    t.notMatch(caveatsOf(preset).join(' '), /_(TOKEN|KEY|BASIC)/);
    const headers = Object.fromEntries(others.map(([name]) => [name, 'value']));
    const choices = { name: `my-${preset.name}`, address: 'https://api.example.test', allowPrivate: false };
    const plan = planOfPreset(preset, { ...choices, credentials: undefined, headers }, true);
    for (const [kind, definitions] of [
      ['upstreams', plan.upstreams],
      ['rate-limits', plan.limits],
    ] as const) {
      for (const [name, payload] of definitions) {
        const { statusCode, body } = await app.inject({ method: 'PUT', url: `/admin/${kind}/${name}`, payload });
        t.equal(statusCode, 201, name, { body });
      }
    }
  }
});

t.test('a token gets the scheme of its header once', async (t) => {
  t.equal(withToken('Bearer ${KEY}', 'a$&b'), 'Bearer a$&b');
  t.equal(withToken('Bearer ${KEY}', 'bearer abc'), 'bearer abc');
  t.equal(withToken('${KEY}', 'abc'), 'abc');
});
