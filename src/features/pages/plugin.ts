/**
 * The reference of the API: its OpenAPI document, and a reader for it at `/docs`. `npm run openapi` writes the document from the
 * routes (scripts/openapi), so that a service need not make it at each start.
 */
import type { FastifyInstance } from 'fastify';
import { dashboardRoutes } from './dashboard-routes.ts';
import { sendPageFile } from './page-files.ts';

const files = {
  '/openapi.json': ['../../openapi/openapi.json', 'application/json'],
  '/docs/json': ['../../openapi/openapi.json', 'application/json'],
  '/docs': ['reference.html', 'text/html; charset=utf-8'],
  '/assets/reference.js': ['reference.js', 'text/javascript; charset=utf-8'],
  '/assets/swagger-ui.js': ['swagger-ui.js', 'text/javascript; charset=utf-8'],
  '/assets/swagger-ui.css': ['swagger-ui.css', 'text/css; charset=utf-8'],
} as const;

/** The reader needs no other site; styles are set inline by its script. */
const contentSecurityPolicy =
  "default-src 'self'; img-src 'self' data:; style-src 'self' 'unsafe-inline'; base-uri 'self'; frame-ancestors 'none'; object-src 'none'";

export async function pagesPlugin(app: FastifyInstance, { needsKey }: { needsKey: boolean }): Promise<void> {
  dashboardRoutes(app, needsKey);
  for (const [url, [name, type]] of Object.entries(files)) {
    sendPageFile(app, url, { name, type, contentSecurityPolicy });
  }
  // The page names its files by relative addresses, so that it also works under a proxy's prefix.
  const [name, type] = files['/docs'];
  const change = (page: string) => page.replace('<head>', '<head><base href="../">');
  sendPageFile(app, '/docs/', { name, type, contentSecurityPolicy, change });
}
