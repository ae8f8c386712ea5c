/** The thread of read-document.ts. It registers the routes on an app that never listens, and posts their description. */
import { parentPort } from 'node:worker_threads';
import { type AppDependencies, buildApp } from '../../app.ts';
import { describeRoutes } from '../../http/openapi/document.ts';
import { systemClock } from '../../system/clock.ts';
import { createLogger } from '../../system/logger.ts';
import { gatewayPaths } from './gateway.ts';
import { webhooks } from './webhooks.ts';

export async function openApiText(): Promise<string> {
  // Routes use their other dependencies only when they handle a request.
  const deps = { logger: createLogger('silent'), clock: systemClock } as AppDependencies;
  const app = buildApp(deps, (app) => describeRoutes(app, { paths: gatewayPaths, webhooks }));
  await app.ready();
  const document = app.swagger();
  await app.close();
  return `${JSON.stringify(document, null, 2)}\n`;
}

parentPort?.postMessage(await openApiText());
