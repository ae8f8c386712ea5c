/** The API of Sluice with a vault, and an upstream on loopback that records its calls and also issues OAuth tokens. */

import { randomBytes } from 'node:crypto';
import type { Test } from 'tap';
import { Vault } from '../../src/engine/decisions/credentials/vault.ts';
import { eventually } from './eventually.ts';
import { useIntake } from './intake.ts';
import { type SeenRequest, sendJson, startRecordingApi } from './recording-api.ts';
import { withKeys } from './with-keys.ts';
import { startWorker, type WorkerOptions } from './worker.ts';

export type SeenCall = SeenRequest;

export interface Reply {
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: unknown;
}

export const newKey = () => randomBytes(32);

/** `/token` rotates refresh tokens: it answers with `access-token-N` and `refresh-token-N`. */
export async function recordingServer(t: Test, reply: (call: SeenCall) => Reply | Promise<Reply> = () => ({})) {
  const calls: SeenCall[] = [];
  const refreshed: string[] = [];
  const issue = (form: string): Reply => {
    const n = refreshed.push(new URLSearchParams(form).get('refresh_token') ?? '');
    const tokens = { access_token: `access-token-${n}`, refresh_token: `refresh-token-${n}` };
    return { body: { ...tokens, token_type: 'Bearer', expires_in: 3600 } };
  };
  const { url } = await startRecordingApi(t, async (response, call) => {
    if (call.url !== '/token') calls.push(call);
    const { status = 200, headers, body = {} } = call.url === '/token' ? issue(call.body) : await reply(call);
    sendJson(response, status, body, headers);
  });
  const grant = {
    type: 'oauth2_refresh_token',
    token_url: `${url}/token`,
    client_id: 'client',
    client_secret: 'client-secret-1',
    refresh_token: 'refresh-token-0',
  };
  return { url, calls, refreshed, grant };
}

export async function useVault(t: Test, baseUrl: string, vault = new Vault([newKey()]), fresh = false) {
  const intake = await useIntake(t, { fresh, app: { vault, secrets: new Set(['API_KEY', 'OTHER_KEY']) } });
  await intake.putUpstream('api', { accounts: 'optional' });
  const send = async (method: 'PUT' | 'POST' | 'DELETE', url: string, payload?: object) => {
    const answer = await intake.app.app.inject({ method, url, ...(payload && { payload }) });
    if (answer.statusCode >= 300) throw new Error(`${url} answered ${answer.payload}`);
    return answer.payload;
  };
  const job = async (id: string) => (await intake.get<{ state: string; reason: string | null }>(`/v1/jobs/${id}`)).body;
  return {
    ...intake,
    vault,
    send,
    job,
    putApi: (definition: object = {}) =>
      send('PUT', '/admin/upstreams/api', {
        base_url: baseUrl,
        allow_private_addresses: true,
        ...withKeys,
        ...definition,
      }),
    putAccount: (key: string, account: object) => send('PUT', `/admin/upstreams/api/accounts/${key}`, account),
    work: (options: Partial<WorkerOptions> = {}) => startWorker(t, { ...intake, vault, awake: true, ...options }),
    /** Submits a job for each partition key, and returns the ids. The path names the key. */
    async add(keys: readonly (string | null)[], more: object = {}) {
      const items = keys.map((key) => ({
        idempotency_key: randomBytes(8).toString('hex'),
        path: `/${key}`,
        ...(key !== null && { partition_key: key }),
        ...more,
      }));
      return (await intake.submit(items)).map(({ job_id }) => job_id!);
    },
    reach: (state: string, ids: readonly string[]) =>
      eventually(`the jobs are ${state}`, async () =>
        (await Promise.all(ids.map(job))).every((each) => each.state === state),
      ),
  };
}
