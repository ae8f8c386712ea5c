/** Measures the memory that the sender keeps after its calls. */
import { createHash } from 'node:crypto';
import v8 from 'node:v8';
import vm from 'node:vm';
import t from 'tap';
import { answer, rawUpstream } from '../../../../support/raw-upstream.ts';
import { answered, setupSender } from '../../../../support/setup-sender.ts';

const sha256 = (bytes: Buffer) => createHash('sha256').update(bytes).digest('hex');
const excerptBytes = 64 * 1024;

t.test(
  'bodies of errors are read or dropped: no socket and no memory is kept (proconnect-gouv/proconnect-identite#1904)',
  async (t) => {
    const body = Buffer.alloc(200 * 1024, 'x');
    const upstream = await rawUpstream(t, ({ socket }, _request, index) =>
      socket.write(answer(index % 2 === 0 ? 429 : 500, body)),
    );
    const { send } = setupSender(t, { connectionsPerOrigin: 10 });
    v8.setFlagsFromString('--expose-gc');
    const collect = vm.runInNewContext('gc') as () => void;
    const used = () => {
      collect();
      const { heapUsed, external } = process.memoryUsage();
      return heapUsed + external;
    };
    const before = used();
    let left = 500;
    const digests = new Set<string>();
    await Promise.all(
      Array.from({ length: 25 }, async () => {
        while (left > 0) {
          left -= 1;
          const { answer } = answered(await send({ url: upstream.url() }));
          digests.add(`${answer.sha256} ${answer.excerpt.length} ${answer.truncated}`);
        }
      }),
    );
    t.same([...digests], [`${sha256(body)} ${excerptBytes} true`]);
    t.ok(upstream.maxOpen() <= 10, `${upstream.maxOpen()} sockets at one time`);
    t.equal(upstream.connections.length, upstream.maxOpen(), 'none was given up');
    // Buffers are given back a turn or two after their collection; those that somebody holds never are.
    const allowed = 20 * 1024 * 1024;
    let kept = used() - before;
    for (let turn = 0; turn < 100 && kept > allowed; turn++) {
      await new Promise(setImmediate);
      kept = used() - before;
    }
    t.ok(kept <= allowed, `of 100 MB of bodies, ${kept} bytes are still in use`);
  },
);
