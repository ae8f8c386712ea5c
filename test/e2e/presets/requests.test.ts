/** Each preset sends what its API requires, and the test APIs refuse a request that lacks it. */
import t from 'tap';
import { listPresets } from '../../../src/features/definitions/presets.ts';
import { strictly } from '../../support/patterns.ts';
import { usePresetStage } from '../../support/preset-stage.ts';
import { demands, useStrictApi } from '../../support/strict-api.ts';

const upstreams = listPresets().flatMap(({ definitions }) => Object.entries(definitions.upstreams));
const body = { name: 'Zoë & Co' };

t.test('one worker, and an API for each upstream', async (t) => {
  const { define, send } = await usePresetStage(t);

  for (const [upstream, { headers = {} }] of upstreams) {
    t.test(`${upstream} is accepted, and refused without a header that the API requires`, async (t) => {
      const api = await useStrictApi(t, upstream);
      await define(upstream, api.url);
      t.match(await send({ upstream, body }), strictly({ state: 'succeeded' }));
      t.same(api.refused, []);

      const { credentials, headers: others, types = ['application/json'] } = demands[upstream]!;
      const required = [
        ...Object.keys({ ...credentials, ...others }),
        ...(types.includes('application/json') ? [] : ['content-type']),
      ];
      for (const name of required.filter((name) => name in headers)) {
        const { [name]: _, ...rest } = headers;
        await define(upstream, api.url, { headers: rest });
        t.match(await send({ upstream, body }), strictly({ state: 'failed' }), `without ${name}`);
      }
      t.equal(api.accepted.length, 1);
    });
  }

  t.test('Xero takes a key of 128 characters, and a longer one fails without an effect', async (t) => {
    const api = await useStrictApi(t, 'xero');
    await define('xero', api.url);
    t.match(await send({ upstream: 'xero', body, idempotency_key: 'k'.repeat(128) }), strictly({ state: 'succeeded' }));
    t.match(await send({ upstream: 'xero', body, idempotency_key: 'k'.repeat(129) }), strictly({ state: 'failed' }));
    t.same(api.refused, ['the key is too long']);
  });
});
