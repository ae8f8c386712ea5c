/** The API of the model. It always refuses the value `wrong`, and refuses `early` until it is mended. */
import type { IncomingHttpHeaders } from 'node:http';
import { startRecordingApi } from '../recording-api.ts';
import type { Scope } from '../scope.ts';
import { type Cells, type Task, type Write, writeOf } from './model-tasks.ts';

export type Fault = 'none' | 'error' | 'lost';
export type RecordsApi = Awaited<ReturnType<typeof startRecordsApi>>;

/** @param faults for the first attempts of the calls, in turn */
export async function startRecordsApi(t: Scope, task: Task, faults: readonly Fault[]) {
  const [seenKeys, appliedKeys] = [new Set<unknown>(), new Set<unknown>()];
  const api = {
    applied: [] as Write[],
    isMended: false,
    onCall: () => {},
    refuses: (cells: Cells): boolean => (api.isMended ? /wrong/ : /wrong|early/).test(Object.values(cells).join()),
  };
  const { url } = await startRecordingApi(t, (response, { url, headers, body }) => {
    api.onCall();
    const key = headers['idempotency-key'] ?? Symbol('no key');
    const fault = seenKeys.has(key) ? 'none' : faults[seenKeys.add(key).size % faults.length];
    const cells = cellsOf(url, headers, JSON.parse(body || '{}'));
    if (fault === 'error') return response.writeHead(500).end('{}');
    if (api.refuses(cells)) return response.writeHead(422).end('{}');
    if (!appliedKeys.has(key)) api.applied.push(writeOf(task, cells));
    appliedKeys.add(key);
    return fault === 'lost' ? response.destroy() : response.end('{}');
  });
  return Object.assign(api, { url });
}

export function cellsOf(path: string, headers: IncomingHttpHeaders | null, body: unknown): Cells {
  const { pathname, searchParams } = new URL(path, 'http://api.invalid');
  const [, collection, name] = pathname.split('/');
  const store = Object.entries(headers ?? {}).find(([header]) => /^x-store$/i.test(header))?.[1];
  return {
    ...(name && { [collection === 'stores' ? 'store' : 'id']: name }),
    ...(store && { store: String(store) }),
    ...Object.fromEntries(searchParams),
    ...(body as Cells),
  };
}
