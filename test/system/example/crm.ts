/** The API of the example application. It ignores idempotency keys, applies each call when it arrives, and keeps a log. */
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import type { Scope } from '../../support/scope.ts';
import { seed } from '../../support/seed.ts';
import { Dice } from '../simulation/dice.ts';

export interface Call {
  readonly key: string;
  readonly path: string;
  readonly body: { readonly version?: number; readonly to?: string };
  readonly status: number;
  readonly applied: boolean;
}

export interface Crm {
  readonly url: string;
  readonly log: readonly Call[];
  /** Never answers the next successful call, and resolves with it. */
  hangOnce(): Promise<Call>;
}

/** `throttles` and `failures` are the shares of 429 and 500. Half of the calls with a 500 take effect. */
export async function startCrm(t: Scope, { throttles = 0, failures = 0 } = {}): Promise<Crm> {
  const dice = new Dice(seed);
  const log: Call[] = [];
  const hangs: ((call: Call) => void)[] = [];
  const { url } = await startRecordingApi(t, (response, request) => {
    const body = JSON.parse(request.body);
    const roll = dice.next();
    const status = roll < throttles ? 429 : roll < throttles + failures ? 500 : 200;
    const applied = status === 200 || (status === 500 && dice.next() < 0.5);
    const call = { key: String(request.headers['idempotency-key']), path: request.url, body, status, applied };
    const delayMs = dice.int(0, 40);
    log.push(call);
    if (status === 200 && hangs.length > 0) return hangs.pop()!(call);
    const headers = status === 429 ? { 'retry-after': '0' } : {};
    setTimeout(() => sendJson(response, status, { id: status === 200 ? call.path : 'an-error' }, headers), delayMs);
  });
  return { url, log, hangOnce: () => new Promise((resolve) => hangs.push(resolve)) };
}
