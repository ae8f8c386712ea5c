/** The OpenAPI document keeps everything that a release has promised. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { newFeatures } from '../../../src/engine/io/definitions/new-features.ts';
import { lostFrom, surfaceOf } from '../../support/releases/api-surface.ts';
import { readRecording, releases } from '../../support/releases/recordings.ts';

const document = readFileSync(new URL('../../../openapi/openapi.json', import.meta.url), 'utf8');

for (const release of releases) {
  t.test(`no operation, parameter or member of ${release} has disappeared`, async (t) => {
    // The gateway's successes were described as a range.
    const { surface } = readRecording(release, (text) => text.replaceAll('{path} 2XX', '{path} 200'));
    const lost = (text: string) => lostFrom(surface, surfaceOf(JSON.parse(text)));
    t.strictSame(lost(document), []);
    for (const name of ['/v1/batches/{batch_id}/close', 'dry_run', 'held_by']) {
      t.ok(
        lost(document.replaceAll(`"${name}"`, '"renamed"'))
          .join()
          .includes(name),
        `the control: without ${name}`,
      );
    }
  });
}

/** The requests that store something which the previous release reads. */
const storingRequests = {
  upstreams: 'PUT /admin/upstreams/{name}',
  rate_limits: 'PUT /admin/rate-limits/{name}',
  queues: 'PUT /admin/queues/{name}',
  accounts: 'PUT /admin/upstreams/{name}/accounts/{partition_key}',
  api_keys: 'POST /admin/api-keys',
};

/** The fields and values that the last release lacks, and that `newFeatures` does not list. */
function findUnguarded(text: string): string[] {
  const released = new Map(readRecording(releases.at(-1)!).surface);
  const surface = surfaceOf(JSON.parse(text));
  return Object.entries(storingRequests).flatMap(([kind, request]) => {
    const place = `${request} request application/json`;
    const guarded = newFeatures
      .filter((feature) => feature.kind === kind)
      .map(({ pointer, value }) => pointer.replaceAll('/*', '[]').replaceAll('/', '.') + (value ? `=${value}` : ''));
    const isGuarded = (name: string) => guarded.some((each) => name.startsWith(each));
    return [...surface.get(place)!].filter((name) => !released.get(place)!.includes(name) && !isGuarded(name));
  });
}

t.test('each field or value of a definition that the last release lacks is a new feature', async (t) => {
  t.strictSame(findUnguarded(document), []);
  t.strictSame(findUnguarded(document.replaceAll('"cap_ms"', '"new_ms"')), ['.retry.new_ms'], 'the control');
});
