/** What a newcomer reads first: the help of the program, and the reference of the API. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { createProgram } from '../../src/program.ts';

t.test('the help puts the everyday commands first, and each command under a heading', async (t) => {
  const program = await createProgram([]);
  const sections = program.helpInformation().split('\n\n');
  const everyday = sections.findIndex((section) => section.startsWith('Everyday commands:'));
  t.match(sections[everyday - 1], /^Options:/);
  t.same(sections[everyday]?.match(/(?<=^ {2})[a-z]+/gm), [
    'run',
    'failures',
    'answers',
    'retry',
    'dismiss',
    'sync',
    'serve',
    'demo',
  ]);
  t.notOk(sections.some((section) => section.startsWith('Commands:')));
});

t.test('the reference starts with the five requests of the README', async (t) => {
  const { info, paths } = JSON.parse(readFileSync(new URL('../../openapi/openapi.json', import.meta.url), 'utf8'));
  const start: string = info.description.split('\n## ')[0];
  const calls = [...start.matchAll(/^\d\. .*?`(GET|POST|PUT) ([^`?]+)/gm)].map(([, method, path]) => [method!, path!]);
  t.same(calls, [
    ['PUT', '/admin/upstreams/{name}'],
    ['PUT', '/admin/rate-limits/{name}'],
    ['POST', '/v1/batches'],
    ['GET', '/v1/batches/{batch_id}'],
    ['GET', '/admin/rate-windows/{limit}'],
  ]);
  for (const [method, path] of calls) t.ok(paths[path!][method!.toLowerCase()], path!);
});
