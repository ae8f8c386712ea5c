/**
 * Tests on a PostgreSQL of your choice, which another version, other settings or a connection pooler makes different:
 * `TEST_DATABASE_URL` is the URL of a superuser on a server that only this run uses. `TEST_SERVICE_URL`: how service processes
 * reach it, as another role or through a pooler.
 */
export const givenServer = process.env.TEST_DATABASE_URL;
const asSeenByServices = process.env.TEST_SERVICE_URL;

/** The role of the services, if it is another one. */
export const serviceRole = asSeenByServices === undefined ? undefined : new URL(asSeenByServices).username;

/** The URL for a service on this database. Other servers, such as a proxy, are left as they are. */
export function serviceUrl(databaseUrl: string): string {
  if (asSeenByServices === undefined || givenServer === undefined) return databaseUrl;
  if (new URL(databaseUrl).host !== new URL(givenServer).host) return databaseUrl;
  const url = new URL(asSeenByServices);
  url.pathname = new URL(databaseUrl).pathname;
  return url.href;
}
