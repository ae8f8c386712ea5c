/**
 * An API that honours idempotency keys, and counts the effects on each record. Until `isWell` is set, each path troubles its jobs in
 * its own way.
 */
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { listen } from './listen.ts';

export async function useApiWithKeys(t) {
  const responses = new Map();
  const api = { url: '', isWell: false, requests: [] as string[], effects: {} as Record<string, number> };
  const apply = (key, ids, response) => {
    if (key !== undefined && responses.has(key)) return responses.get(key);
    for (const id of ids) api.effects[id] = (api.effects[id] ?? 0) + 1;
    responses.set(key, response);
    return response;
  };
  const respond = ({ method, url, headers }, body) => {
    const { pathname, searchParams } = new URL(url, api.url);
    const key = headers['idempotency-key'];
    if (pathname === '/task/1') return [200, { status: api.isWell ? 'done' : 'running' }];
    if (pathname === '/search') {
      const id = searchParams.get('id')!;
      return api.isWell ? [200, api.effects[id] ? [{ id }] : []] : [429, {}];
    }
    if (method !== 'POST' || pathname === '/hook') return [200, {}];
    if (pathname === '/refuses' && !api.isWell) return [400, {}];
    if (pathname === '/holds' && !api.isWell) return [418, {}];
    if (pathname === '/accepts') return apply(key, [body.id], [202, { id: 1 }]);
    const records = body.records ?? [body];
    const response = apply(
      key,
      records.map(({ id }) => id),
      [200, { results: records }],
    );
    return api.isWell || pathname === '/works' ? response : 'lost';
  };
  const server = createServer(async (request, response) => {
    api.requests.push(`${request.method} ${request.url}`);
    const answer = respond(request, await json(request).catch(() => ({})));
    if (answer === 'lost') request.socket.destroy();
    else response.writeHead(answer[0], { 'content-type': 'application/json' }).end(JSON.stringify(answer[1]));
  });
  api.url = `http://127.0.0.1:${await listen(t, server)}`;
  return api;
}
