/** Real reverse proxies in front of a service: with plain settings, or with the blocks of the deployment guide. */
import { fences, readDocument, section } from '../../support/documents.ts';
import { eventually } from '../../support/eventually.ts';
import type { Scope } from '../../support/scope.ts';
import { type RealServer, startNginx, startRealServer } from '../real/real-server.ts';

export interface ReverseProxy {
  readonly name: string;
  /** Resolves with the URL under which it serves the service. @param service its host and port */
  start(t: Scope, service: string): Promise<string>;
}

const guide = fences(section(readDocument('docs/guides/deployment.md'), '## Run behind a proxy'));

/** The blocks of the guide in this language. */
export function guideBlocks(language: string): string[] {
  return guide.filter((fence) => fence.language === language).map(({ text }) => text);
}

/** The address of the service in the guide, and in the settings below. */
const usualAddress = '127.0.0.1:3000';
const urlOf = ({ port }: RealServer): string => `http://127.0.0.1:${port}`;

function nginx(name: string, location: string, prefix = ''): ReverseProxy {
  return {
    name,
    async start(t, service) {
      const http = (port: number) => `server { listen 127.0.0.1:${port}; ${location.replace(usualAddress, service)} }`;
      return urlOf(await startNginx(t, http)) + prefix;
    },
  };
}

function caddy(name: string, site: string): ReverseProxy {
  const options = '{\n admin off\n auto_https off\n default_bind 127.0.0.1\n}\n';
  return {
    name,
    async start(t, service) {
      const server = await startRealServer(t, 'caddy', ({ port, folder }) => ({
        args: ['run', '--config', 'Caddyfile'],
        env: { HOME: folder },
        files: {
          Caddyfile: options + site.replace(usualAddress, service).replace('sluice.example.com', `http://:${port}`),
        },
      }));
      return urlOf(server);
    },
  };
}

const [nginxBlock = ''] = guideBlocks('nginx');
const prefixLines = fences(section(readDocument('docs/reference/hosting.md'), '### Under a path prefix'))[0]!.text;

export const plainNginx = nginx('nginx', `location / { proxy_pass http://${usualAddress}; client_max_body_size 0; }`);
export const guideNginx = nginx('nginx as in the guide', nginxBlock);
export const unbufferedNginx = nginx(
  'nginx without a buffer for requests',
  `proxy_request_buffering off; ${nginxBlock}`,
);
export const prefixNginx = nginx(
  'nginx with a prefix',
  prefixLines + nginxBlock.split('\n').slice(2).join('\n'),
  '/jobs',
);
export const plainCaddy = caddy('Caddy', `sluice.example.com {\n reverse_proxy ${usualAddress}\n}\n`);
export const guideCaddy = caddy('Caddy as in the guide', guideBlocks('caddyfile').join(''));

function haproxyWith(name: string, options: string): ReverseProxy {
  return {
    name,
    async start(t, service) {
      const server = await startRealServer(t, 'haproxy', ({ port }) => ({
        args: ['-f', 'haproxy.cfg'],
        files: {
          'haproxy.cfg': `listen sluice\n mode http\n ${options}\n bind 127.0.0.1:${port}\n server api ${service}\n`,
        },
      }));
      return urlOf(server);
    },
  };
}

export const haproxy = haproxyWith('HAProxy', 'option forwardfor');
export const plainHaproxy = haproxyWith('HAProxy that adds no header', '');

const traefik: ReverseProxy = {
  name: 'Traefik',
  async start(t, service) {
    const routers = { all: { rule: 'PathPrefix(`/`)', service: 'sluice' } };
    const services = { sluice: { loadBalancer: { servers: [{ url: `http://${service}` }] } } };
    const server = await startRealServer(t, 'traefik', ({ port, folder }) => ({
      args: [
        '--global.checkNewVersion=false',
        '--global.sendAnonymousUsage=false',
        `--entryPoints.web.address=127.0.0.1:${port}`,
        `--providers.file.filename=${folder}/routes.yml`,
      ],
      // JSON is valid YAML.
      files: { 'routes.yml': JSON.stringify({ http: { routers, services } }) },
    }));
    // The port opens before the routes are loaded.
    await eventually('the routes of Traefik', async () => (await fetch(`${urlOf(server)}/livez`)).ok);
    return urlOf(server);
  },
};

/** Debian has no Traefik. To include it, put it on PATH and set `WITH_TRAEFIK=1` and `FULL_SIZE=1`. */
export const optionalProxies: readonly ReverseProxy[] = process.env.WITH_TRAEFIK === '1' ? [traefik] : [];
