/** After ten seconds of a fault at the API, live calls work again without a person. All cases run side by side. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { lengthenDeadlines } from '../../../../src/system/deadlines.ts';
import { numberedItems } from '../../../support/client.ts';
import { useComposedService } from '../../../support/composed-service.ts';
import { expectError } from '../../../support/log.ts';
import { type Responder, startRecordingApi } from '../../../support/recording-api.ts';
import { thisFile } from '../../../support/this-file.ts';
import { startTokenApi } from '../../../support/token-api.ts';

expectError(t, /their lanes? stop/);
// Eighteen cases share four connections. On a busy machine, the database would count as unavailable.
thisFile.teardown(lengthenDeadlines());
const { url, client, key } = await useComposedService(
  thisFile,
  {},
  { SLUICE_ENCRYPTION_KEYS: randomBytes(32).toString('base64') },
);

const faultMs = 10_000;
const pauseMs = 1_000;
const faults: Record<string, { readonly respond: Responder; readonly seenAs: string }> = {
  401: { respond: (response) => response.writeHead(401).end(), seenAs: '401' },
  500: { respond: (response) => response.writeHead(500).end(), seenAs: '500' },
  reset: { respond: (response) => response.socket!.resetAndDestroy(), seenAs: 'response_lost' },
  silence: { respond: () => undefined, seenAs: 'response_timeout' },
};

async function call(name: string, waitSeconds = 10): Promise<string> {
  const headers = { 'x-api-key': key, 'sluice-wait': String(waitSeconds) };
  const response = await fetch(`${url}/gateway/${name}/live`, { headers });
  await response.text();
  return response.headers.get('sluice-error') ?? String(response.status);
}

async function passFault(fault: string, access: string, company: string): Promise<void> {
  const name = `${fault}-${access}-${company}`;
  const { respond, seenAs } = faults[fault]!;
  let isFaulty = false;
  const serve: Responder = (response, request) => (isFaulty ? respond(response, request) : response.end('{}'));
  const oauth = access === 'key' ? undefined : await startTokenApi(t, serve);
  const api = oauth ?? (await startRecordingApi(t, serve));
  await client.putUpstream(name, api.url, {
    gateway: true,
    rewrite_urls: false,
    timeout_ms: 7_000,
    credentials: oauth?.credentials,
  });
  await client.putRateLimit(name, { limit: 6_000, per: 60, upstreams: [name] });
  await call(name, 60);

  isFaulty = true;
  if (company === 'jobs') await client.submit(name, numberedItems(name, 12));
  const during: Promise<string>[] = [];
  for (const endMs = performance.now() + faultMs; performance.now() < endMs; await sleep(pauseMs))
    during.push(call(name, 60));
  // On a busy machine, no call may have met the fault yet.
  await Promise.race(during);
  isFaulty = false;
  if (access === 'revoked') oauth!.tokens.valid.clear();

  // Calls are counted instead of seconds, because the machine may stall.
  const endedAtMs = performance.now();
  const failed: string[] = [];
  for (let seen = await call(name); seen !== '200' && failed.push(seen) < 5; seen = await call(name))
    await sleep(pauseMs);
  t.comment(`${name}: ${Math.round(performance.now() - endedAtMs)} ms, ${oauth?.tokens.issued ?? 0} tokens`);
  t.ok(failed.length <= (access === 'revoked' ? 4 : 0), `${name} works again`, { failed });
  const errors = (await Promise.all(during)).filter((seen) => seen !== '200');
  t.strictSame([...new Set(errors)], [seenAs], `${name}: callers saw only the fault`);
}

await Promise.all(
  ['alone', 'jobs'].flatMap((company) => [
    ...Object.keys(faults).flatMap((fault) => ['key', 'token'].map((access) => passFault(fault, access, company))),
    // The tokens that were issued during the fault are worthless after it.
    passFault('401', 'revoked', company),
  ]),
);
