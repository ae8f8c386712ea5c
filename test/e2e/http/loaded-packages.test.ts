/** The service starts without the packages that it does not use. It needs a process of its own, because tests load them. */
import t from 'tap';
import { startNode } from '../../support/program.ts';

const source = (path: string) => JSON.stringify(new URL(`../../../src/${path}`, import.meta.url).href);

async function packagesLoadedWith(perMinute: number | undefined): Promise<string> {
  const script = `
    import { createRequire } from 'node:module';
    import { addIntakeLimit } from ${source('http/intake-limit.ts')};
    import { createServer } from ${source('http/server.ts')};
    import { systemClock } from ${source('system/clock.ts')};
    const app = createServer(undefined, systemClock, ({ url }) => url);
    addIntakeLimit(app, ${perMinute});
    await app.ready();
    const paths = Object.keys(createRequire(import.meta.url).cache).map((path) => path.split('node_modules').at(-1)).join();
    process.stdout.write(['fastify', 'ajv', 'rate-limit'].filter((name) => paths.includes(name)).join());`;
  return (await startNode(t, ['--input-type=module', '--eval', script]).ended).stdout;
}

t.test('the server loads no ajv, and the rate limiter only if submissions are limited', async (t) => {
  t.equal(await packagesLoadedWith(undefined), 'fastify');
  t.equal(await packagesLoadedWith(10), 'fastify,rate-limit');
});
