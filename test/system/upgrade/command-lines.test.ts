/** The command line of each release works with this service. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { numberedItems } from '../../support/client.ts';
import { startFleet } from '../../support/fleet.ts';
import { expectError } from '../../support/log.ts';
import { startNode } from '../../support/program.ts';
import { needsCommit, previousVersion, releaseFile } from '../../support/releases/previous-version.ts';
import { releases } from '../../support/releases/recordings.ts';
import { bySize } from '../../support/size.ts';

t.test('`submit --wait` ends with 0 after successes, and with 5 after a stop', async (t) => {
  expectError(t, /their lane stops/);
  const rules = [{ path: '/refused', answer: { status: 401 } }];
  const { client, upstream } = await startFleet(t, { upstream: { rules } });
  for (const release of bySize({ small: [releases[0], previousVersion], full: [...releases] })) {
    await t.test(release, needsCommit(release), async (t) => {
      const main = releaseFile(release, 'dist/main.js');
      // A build blocks this process. Within two turns, it sees that the service has closed its idle connection.
      await setImmediate(await setImmediate());
      const file = join(t.testdir(), 'items.ndjson');
      for (const [path, expected] of Object.entries({ charges: 0, refused: 5 })) {
        const name = `${path}-${release}`;
        await client.putUpstream(name, upstream.url);
        const lines = numberedItems(name, 20).map((item) =>
          JSON.stringify({ ...item, upstream: name, path: `/${path}` }),
        );
        writeFileSync(file, lines.join('\n'));
        const { code, stderr } = await startNode(t, [main, 'submit', file, '--wait', '--url', client.baseUrl]).ended;
        t.equal(code, expected, path, { stderr });
      }
      const keys = [...(await upstream.log()).effectsByKey().keys()];
      t.equal(keys.filter((key) => key.startsWith(`charges-${release}`)).length, 20);
    });
  }
});
