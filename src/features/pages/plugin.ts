/** The pages for browsers: the dashboard, the OpenAPI document, and a reader for that document at `/docs`. */
import type { FastifyInstance } from 'fastify';
import { dashboardRoutes } from './dashboard-routes.ts';
import { sendPageFile } from './page-files.ts';

const files = {
  '/docs': ['reference.html', 'text/html; charset=utf-8'],
  '/assets/reference.js': ['reference.js', 'text/javascript; charset=utf-8'],
  '/assets/swagger-ui.js': ['swagger-ui.js', 'text/javascript; charset=utf-8'],
  '/assets/swagger-ui.css': ['swagger-ui.css', 'text/css; charset=utf-8'],
} as const;

/** The reader needs no other site; styles are set inline by its script. */
const contentSecurityPolicy =
  "default-src 'self'; img-src 'self' data:; style-src 'self' 'unsafe-inline'; base-uri 'self'; frame-ancestors 'none'; object-src 'none'";

type PageOptions = { readonly adminKey: string | undefined; readonly readOpenApi: () => Promise<string> };

export async function pagesPlugin(app: FastifyInstance, { adminKey, readOpenApi }: PageOptions): Promise<void> {
  dashboardRoutes(app, adminKey !== undefined);
  sendPageFile(app, '/openapi.json', { source: readOpenApi, type: 'application/json', contentSecurityPolicy });
  for (const [url, [source, type]] of Object.entries(files)) {
    sendPageFile(app, url, { source, type, contentSecurityPolicy });
  }
  // The page names its files by relative addresses, so that it also works under a proxy's prefix.
  const [source, type] = files['/docs'];
  const change = (page: string) => page.replace('<head>', '<head><base href="../">');
  sendPageFile(app, '/docs/', { source, type, contentSecurityPolicy, change });
}
