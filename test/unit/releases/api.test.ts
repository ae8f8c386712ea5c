/** The OpenAPI document keeps everything that a release has promised. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { lostFrom, surfaceOf } from '../../support/releases/api-surface.ts';
import { readRecording, releases } from '../../support/releases/recordings.ts';

const document = readFileSync(new URL('../../../openapi/openapi.json', import.meta.url), 'utf8');

/** Each has a row in the changelog. */
const removed =
  /^GET \/v1\/me .* \.features$|^\w+ \/admin\/upstreams.*\.(fuse(\.statuses)?|reconcile\b.*)$|^GET \S+\/(failures|groups) .*\.retry(\.for_s)?$/;

for (const release of releases) {
  t.test(`no operation, parameter or member of ${release} has disappeared`, async (t) => {
    // The gateway's successes were described as a range.
    const { surface } = readRecording(release, (text) => text.replaceAll('{path} 2XX', '{path} 200'));
    const lost = (text: string) => lostFrom(surface, surfaceOf(JSON.parse(text))).filter((name) => !removed.test(name));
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
