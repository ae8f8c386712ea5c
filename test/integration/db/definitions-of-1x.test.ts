/** The migration of the forms in which 1.x stored an upstream. */
import t from 'tap';
import { applyConfigFile } from '../../../src/features/config-file/apply-config-file.ts';
import { getDefinition } from '../../../src/features/definitions/manage-definitions.ts';
import { definitionDependencies } from '../../support/definitions.ts';
import { storedBy1x, upgradedFrom1x } from '../../support/releases/database-of-1x.ts';

const stop = (status) => ({ status, then: 'stop' });
const fail401 = { status: 401, then: 'fail' };
const full = Array.from({ length: 50 }, (_, at) => stop(500 + at));
const cases = {
  usual: [{}, []],
  probes: [{ rules: [stop(402), stop(403)], rule_probes: [null, 300] }, [stop(402), { ...stop(403), probe_s: 300 }]],
  wider: [{ rules: [stop(402)], fuse: { statuses: [403, 401, 404] } }, [stop(402), stop([403, 404])]],
  none: [{ fuse: { statuses: [] } }, [fail401]],
  exempt: [{ fuse: { statuses: [200, 401, 429] } }, []],
  successes: [{ fuse: { statuses: [200, 403] }, success_statuses: [201, 401, 403] }, [stop([200])]],
  retried: [{ fuse: { statuses: [] }, retry_statuses: [401] }, []],
  full: [{ rules: full, fuse: { statuses: [403] } }, [...full, stop([403]), fail401]],
};

t.test('a fuse and rule_probes become the rules that they stood for', async (t) => {
  const database = await upgradedFrom1x(t, async (client) => {
    for (const [name, [fields]] of Object.entries(cases)) {
      await client.query('insert into sluice.upstreams (name, definition) values ($1, $2)', [name, storedBy1x(fields)]);
    }
  });
  for (const [name, [, rules]] of Object.entries(cases)) {
    const { definition, unreadable } = await getDefinition(definitionDependencies(database), 'upstreams', name);
    t.strictSame([definition.rules, unreadable], [rules, null], name);
  }
});

t.test("the config file's record is rewritten too, so the next edit of the file applies", async (t) => {
  const stored = storedBy1x({ rules: [stop(402)], rule_probes: [60], fuse: { statuses: [401, 403] } });
  const database = await upgradedFrom1x(t, async (client) => {
    await client.query(`insert into sluice.upstreams (name, definition) values ('api', $1)`, [stored]);
    await client.query(
      `insert into sluice.filed_definitions (kind, name, agreed, wanted, revision)
       values ('upstreams', 'api', $1, $1, 0), ('upstreams', 'left', $1, null, 0)`,
      [stored],
    );
  });
  const rules = [{ ...stop(402), probe_s: 60 }, stop([403])];
  const filed = await database.query('select agreed, wanted from sluice.filed_definitions order by name');
  t.has(filed, [{ agreed: { rules }, wanted: { rules } }, { agreed: { rules } }]);
  t.notMatch(JSON.stringify(filed), /fuse|rule_probes/);
  const deps = definitionDependencies(database);
  const api = { base_url: stored.base_url, idempotency_header: null, rules, timeout_ms: 9 };
  await applyConfigFile(deps, { upstreams: { api } });
  t.has((await getDefinition(deps, 'upstreams', 'api')).definition, api);
});
