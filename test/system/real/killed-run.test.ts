/** A table goes through `sluice run` to nginx, whose log is the judge. */
import t from 'tap';
import { builtFile } from '../../support/built.ts';
import { eventually } from '../../support/eventually.ts';
import { bySize } from '../../support/size.ts';
import { startIn, tableRun } from '../../support/table-run.ts';
import { startNginx } from './real-server.ts';

const [program, rows, concurrency] = [builtFile('main.js'), bySize({ small: 240, full: 600 }), 4];

t.test('after a kill of `sluice run`, no row reaches nginx twice, and only calls in flight are held', async (t) => {
  const nginx = await startNginx(
    t,
    (port) => `log_format ids '$id';
      server {
        listen 127.0.0.1:${port}; access_log calls.log ids; default_type application/json;
        location ~ ^/customers/(?<id>[0-9]+)$ { return 201 '{"id":"new-$id"}'; }
      }`,
  );
  const logged = async () => (await nginx.read('calls.log')).split('\n').filter(Boolean).map(Number);
  const run = await tableRun(t, program);
  run.writeRows(1, rows);
  const to = `POST http://127.0.0.1:${nginx.port}/customers/{id}`;
  const flags = `--key-column id --add new_id=/id --out result.csv --rate 1000/s --concurrency ${concurrency}`.split(
    ' ',
  );
  const start = () => startIn(t, run.folder, [program, 'run', 'rows.csv', '--to', to, ...flags]);

  const { child, ended } = start();
  await eventually('calls', async () => child.exitCode !== null || (await logged()).length >= rows / 3);
  child.kill('SIGKILL');
  const { code, stderr } = await ended;
  t.equal(code, null, 'the kill ends the run', { stderr });
  await start().ended;
  await nginx.stop();

  const ids = await logged();
  const isAnswered = (line: string, id: number) => line.startsWith(`${id},`) && line.split(',').includes(`new-${id}`);
  const succeeded = run.result().filter((line, at) => isAnswered(line, at + 1) && ids.includes(at + 1)).length;
  const held = run.result().filter((line) => line.includes(',held,')).length;
  const twice = ids.filter((id, at) => ids.indexOf(id) !== at);
  t.same(twice, []);
  t.equal(succeeded + held, rows);
  t.ok(held <= concurrency, `${held} held`);
});
