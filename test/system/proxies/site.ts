/** A service with an API key, and the API that it calls as the upstream `api`. */
import type { Test } from 'tap';
import type { TestClient } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { type RecordingApi, type Responder, startRecordingApi } from '../../support/recording-api.ts';
import { startService } from '../../support/service.ts';

export const apiKey = 'key-of-the-service-behind-a-proxy';

export interface Site {
  /** The host and port of the service. */
  readonly address: string;
  /** Reaches the service past the proxy. */
  readonly direct: TestClient;
  readonly api: RecordingApi;
}

export async function startSite(t: Test, respond: Responder): Promise<Site> {
  const { connectionString: databaseUrl } = await createTestDatabase(t);
  const { url, client } = await startService(t, { databaseUrl, env: { SLUICE_ADMIN_KEY: apiKey } });
  const api = await startRecordingApi(t, respond);
  await client.putUpstream('api', api.url, { gateway: true, rewrite_urls: false, timeout_ms: 180_000 });
  return { address: new URL(url).host, direct: client, api };
}
