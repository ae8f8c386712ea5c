/** Live calls with a marked text in every body and every kind of response, and a search for that text in the database. */
import type { Database } from '../../src/db/database.ts';
import type { TestClient } from './client.ts';
import { eventStream, json, type Responder, startRecordingApi } from './recording-api.ts';
import type { Scope } from './scope.ts';

export const privateText = 'private-text-of-a-live-call';

const error = JSON.stringify({ error: { message: privateText, code: privateText } });
const event = `data: ${JSON.stringify({ text: privateText })}\n\n`;

/** By path. The refusal comes last, because it can stop the lane. */
const responses: Readonly<Record<string, Responder>> = {
  short: (response) => response.writeHead(200, json).end(JSON.stringify({ text: privateText })),
  long: (response) => response.writeHead(200, json).end(JSON.stringify({ text: privateText.repeat(1_000) })),
  suspect: (response) => response.writeHead(200, json).end(error),
  invalid: (response) => response.writeHead(400, json).end(error),
  failing: (response) => response.writeHead(500, json).end(error),
  stream: (response) => response.writeHead(200, eventStream).end(event.repeat(3)),
  broken: (response) => response.writeHead(200, eventStream).write(event, () => response.socket?.end()),
  throttled: (response) => response.writeHead(429, { ...json, 'retry-after': '0' }).end(error),
  refused: (response) => response.writeHead(401, json).end(error),
};

/** Defines the upstream `private`, and makes one call for each response. Returns the status that each caller got. */
export async function makePrivateCalls(t: Scope, client: TestClient, key: string): Promise<Record<string, number>> {
  const api = await startRecordingApi(t, (response, request) =>
    responses[/\w+/.exec(request.url)![0]]!(response, request),
  );
  // Sluice keeps a body in memory only if a rule reads it.
  const rules = [{ body: { '/never': true }, then: 'fail' }];
  await client.putUpstream('private', api.url, {
    gateway: true,
    rewrite_urls: false,
    rules,
    timeout_ms: 60_000,
    retry: { max_throttles: 1 },
  });
  const statuses: Record<string, number> = {};
  for (const path of Object.keys(responses)) {
    const response = await fetch(`${client.baseUrl}/gateway/private/${path}?q=${privateText}`, {
      method: 'POST',
      headers: { ...json, authorization: `Bearer ${key}`, 'sluice-wait': '240' },
      body: JSON.stringify({ prompt: privateText }),
    });
    statuses[path] = response.status;
    await response.text().catch(() => undefined);
  }
  return statuses;
}

export const privateStatuses: Readonly<Record<string, number>> = {
  short: 200,
  long: 200,
  suspect: 200,
  invalid: 400,
  failing: 500,
  stream: 200,
  broken: 200,
  throttled: 429,
  refused: 401,
};

/** Reads every row, as a dump does. A row of `answers` is compressed, so any such row counts. */
export async function tablesWithPrivateText(database: Database): Promise<string[]> {
  const tables = await database.query<{ name: string }>(
    `select tablename as name from pg_tables where schemaname = 'sluice' order by 1`,
  );
  const pattern = `${privateText}|${Buffer.from(privateText).toString('hex')}`;
  const found: string[] = [];
  for (const { name } of tables) {
    const rows = await database.query(`select from sluice.${name} x where x::text ~ $1 limit 1`, [
      name === 'answers' ? '' : pattern,
    ]);
    if (rows.length > 0) found.push(name);
  }
  return found;
}
