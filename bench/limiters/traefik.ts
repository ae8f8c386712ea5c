/** Traefik with one limiting middleware before a backend, as a process with its own access log. */
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '../../test/support/eventually.ts';
import type { Scope } from '../../test/support/scope.ts';
import type { Limiter, LoggedCall } from '../../test/system/real/limiter.ts';
import { startRealServer } from '../../test/system/real/real-server.ts';

/** What Traefik's own service `noop@internal` responds. */
const readyStatus = 418;

/** Both `rateLimit` and `inFlightReq` refuse with 429. @param half the middleware while the quota is halved */
export async function startTraefik(scope: Scope, backendUrl: string, full: object, half: object): Promise<Limiter> {
  // JSON is valid YAML.
  const routes = (limiter: object) =>
    JSON.stringify({
      http: {
        routers: {
          calls: { rule: 'PathPrefix(`/calls`)', middlewares: ['limiter'], service: 'backend' },
          ready: { rule: 'Path(`/ready`)', service: 'noop@internal' },
        },
        middlewares: { limiter },
        services: { backend: { loadBalancer: { servers: [{ url: backendUrl }] } } },
      },
    });
  const traefik = await startRealServer(scope, 'traefik', ({ port, folder }) => ({
    args: [
      '--global.checkNewVersion=false',
      '--global.sendAnonymousUsage=false',
      `--entryPoints.api.address=127.0.0.1:${port}`,
      `--providers.file.filename=${join(folder, 'routes.yml')}`,
      '--providers.providersThrottleDuration=10ms',
      '--accessLog.format=json',
    ],
    files: { 'routes.yml': routes(full) },
  }));
  const url = `http://127.0.0.1:${traefik.port}`;
  // The port opens before the routes are loaded.
  await eventually('the routes of Traefik', async () => (await fetch(`${url}/ready`)).status === readyStatus);
  return {
    url,
    async setHalved(halved) {
      // Traefik must never read half a file.
      await writeFile(join(traefik.folder, 'next'), routes(halved ? half : full));
      await rename(join(traefik.folder, 'next'), join(traefik.folder, 'routes.yml'));
    },
    stop: async () => parseAccessLog(await traefik.stop()),
  };
}

function parseAccessLog(text: string): LoggedCall[] {
  return text
    .split('\n')
    .filter((line) => line.includes('"RequestPath":"/calls/'))
    .map((line) => JSON.parse(line) as { StartUTC: string; DownstreamStatus: number; RequestPath: string })
    .map(({ StartUTC, DownstreamStatus, RequestPath }) => ({
      atMs: Date.parse(StartUTC),
      status: DownstreamStatus,
      number: Number(RequestPath.split('/').at(-1)),
    }))
    .sort((a, b) => a.atMs - b.atMs);
}
