/** The pages for browsers: the dashboard, the OpenAPI document, and a reader for that document at `/docs`. */
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { sendPageFile, sendScripts } from './page-files.ts';

const readerFiles = {
  '/docs': ['reference.html', 'text/html; charset=utf-8'],
  '/assets/reference.js': ['reference.js', 'text/javascript; charset=utf-8'],
  '/assets/swagger-ui.js': ['swagger-ui.js', 'text/javascript; charset=utf-8'],
  '/assets/swagger-ui.css': ['swagger-ui.css', 'text/css; charset=utf-8'],
} as const;

/** The reader needs no other site; styles are set inline by its script. */
const readerPolicy =
  "default-src 'self'; img-src 'self' data:; style-src 'self' 'unsafe-inline'; base-uri 'self'; frame-ancestors 'none'; object-src 'none'";

type PageOptions = { readonly adminKey: string | undefined; readonly readOpenApi: () => Promise<string> };

const dashboardFiles = {
  '/': ['index.html', 'text/html; charset=utf-8'],
  '/assets/dashboard.js': ['dashboard.js', 'text/javascript; charset=utf-8'],
  '/assets/style.css': ['style.css', 'text/css; charset=utf-8'],
  '/assets/icon.svg': ['icon.svg', 'image/svg+xml'],
} as const;

/** Scripts, styles and data come from this service only, and no other page may frame the dashboard. */
const dashboardPolicy =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
  "form-action 'none'; frame-ancestors 'none'";

/** Only the script of the page reads it. */
const pageQuery = z.strictObject({ tenant: z.string().optional() });

export async function pagesPlugin(app: FastifyInstance, { adminKey, readOpenApi }: PageOptions): Promise<void> {
  dashboardRoutes(app, adminKey !== undefined);
  sendPageFile(app, '/openapi.json', {
    source: readOpenApi,
    type: 'application/json',
    contentSecurityPolicy: readerPolicy,
  });
  for (const [url, [source, type]] of Object.entries(readerFiles)) {
    sendPageFile(app, url, { source, type, contentSecurityPolicy: readerPolicy });
  }
  // The page names its files by relative addresses, so that it also works under a proxy's prefix.
  const [source, type] = readerFiles['/docs'];
  const change = (page: string) => page.replace('<head>', '<head><base href="../">');
  sendPageFile(app, '/docs/', { source, type, contentSecurityPolicy: readerPolicy, change });
}

/**
 * The dashboard at `/`: a few files that `npm run build` bundles from src/clients/dashboard.
 * @param needsKey the page asks for a key at once, without a call that would be refused
 */
function dashboardRoutes(app: FastifyInstance, needsKey: boolean): void {
  const change = (text: string) => (needsKey ? text.replace('<html ', '<html data-needs-key ') : text);
  for (const [url, [source, type]] of Object.entries(dashboardFiles)) {
    sendPageFile(
      app,
      url,
      { source, type, contentSecurityPolicy: dashboardPolicy, change },
      url === '/' ? pageQuery : undefined,
    );
  }
  sendScripts(app, '/assets/parts/', 'parts/', dashboardPolicy);
}
