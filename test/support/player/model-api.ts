/**
 * An API of contacts that ignores idempotency keys, and records every call. A cell `bad` gets a 422. A cell `lost` takes effect,
 * and the connection breaks. The nth call gets the id `c-n`.
 */
import { type RecordingApi, sendJson, startRecordingApi } from '../recording-api.ts';
import type { Scope } from '../scope.ts';
import type { Kill } from './scenario.ts';
import type { Cells } from './sheet.ts';

export interface ApiCall {
  /** The body, and the id from the path. */
  readonly cells: Cells;
  readonly tookEffect: boolean;
  readonly wasAnswered: boolean;
}

export interface ModelApi extends RecordingApi {
  readonly calls: readonly ApiCall[];
  /** By id. */
  readonly contacts: ReadonlyMap<string, Cells>;
  /** Announces a run. The signal aborts when the run must be killed. From then on, no call gets an answer. */
  beginRun(kill: Kill | null): AbortSignal;
}

export async function startModelApi(scope: Scope): Promise<ModelApi> {
  const calls: ApiCall[] = [];
  const contacts = new Map<string, Cells>();
  let run = { answers: Infinity, applies: false, killed: new AbortController() };
  const api = await startRecordingApi(scope, (response, request) => {
    const [, id] = /^\/contacts\/(.+)/.exec(request.url) ?? [];
    const cells: Cells = { ...(id && { id }), ...JSON.parse(request.body || '{}') };
    const has = (value: string) => Object.values(cells).includes(value);
    const isCut = run.answers-- <= 0;
    const tookEffect = !has('bad') && (!isCut || run.applies);
    calls.push({ cells, tookEffect, wasAnswered: !isCut && !has('lost') });
    if (tookEffect) contacts.set(cells.id!, { ...(request.method === 'PATCH' && contacts.get(cells.id!)), ...cells });
    if (isCut) return run.killed.abort();
    if (has('lost')) return response.destroy();
    if (tookEffect) sendJson(response, 200, { id: `c-${calls.length}` });
    else sendJson(response, 422, { message: 'a value is not valid' });
  });
  return {
    ...api,
    calls,
    contacts,
    beginRun(kill) {
      run = { answers: kill?.after ?? Infinity, applies: kill?.applies ?? false, killed: new AbortController() };
      return run.killed.signal;
    },
  };
}
