/** The dashboard at `/`: a few files that `npm run build` bundles from src/clients/dashboard. */
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { sendPageFile, sendScripts } from './page-files.ts';

const files = {
  '/': ['index.html', 'text/html; charset=utf-8'],
  '/assets/dashboard.js': ['dashboard.js', 'text/javascript; charset=utf-8'],
  '/assets/style.css': ['style.css', 'text/css; charset=utf-8'],
  '/assets/icon.svg': ['icon.svg', 'image/svg+xml'],
} as const;

/** Scripts, styles and data come from this service only, and no other page may frame the dashboard. */
const contentSecurityPolicy =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
  "form-action 'none'; frame-ancestors 'none'";

/** Only the script of the page reads it. */
const pageQuery = z.strictObject({ tenant: z.string().optional() });

/** @param needsKey the page asks for a key at once, without a call that would be refused */
export function dashboardRoutes(app: FastifyInstance, needsKey: boolean): void {
  const change = (text: string) => (needsKey ? text.replace('<html ', '<html data-needs-key ') : text);
  for (const [url, [source, type]] of Object.entries(files)) {
    sendPageFile(app, url, { source, type, contentSecurityPolicy, change }, url === '/' ? pageQuery : undefined);
  }
  sendScripts(app, '/assets/parts/', 'parts/', contentSecurityPolicy);
}
