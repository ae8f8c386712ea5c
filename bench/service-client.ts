/** What the benches ask of a running service, over its public API. */
import { Client } from 'undici';
import { SluiceClient } from '../src/clients/library/index.ts';

/** Declares an upstream on loopback, with its default retries and these other fields. */
export async function declareUpstream(
  serviceUrl: string,
  name: string,
  baseUrl: string,
  fields: object = {},
): Promise<void> {
  await new SluiceClient({ baseUrl: serviceUrl }).call('PUT', `/admin/upstreams/${name}`, {
    body: {
      base_url: baseUrl,
      idempotency_header: 'Idempotency-Key',
      key_ttl_s: 86_400,
      allow_private_addresses: true,
      ...fields,
    },
  });
}

export async function declareRateLimit(serviceUrl: string, name: string, definition: object): Promise<void> {
  await new SluiceClient({ baseUrl: serviceUrl }).call('PUT', `/admin/rate-limits/${name}`, { body: definition });
}

export async function setPaused(serviceUrl: string, upstream: string, paused: boolean): Promise<void> {
  await new SluiceClient({ baseUrl: serviceUrl }).call(
    'POST',
    `/admin/upstreams/${upstream}/${paused ? 'pause' : 'resume'}`,
  );
}

/** Submits ready-made bodies of POST /v1/batches, one after the other. */
export async function submitAll(serviceUrl: string, bodies: readonly string[]): Promise<void> {
  const api = new SluiceClient({ baseUrl: serviceUrl });
  for (const body of bodies) await api.call('POST', '/v1/batches', { body });
}

/** Like `submitAll` for a measurement: it does not parse the verdicts, and throws unless every item was accepted. */
export async function postAll(serviceUrl: string, bodies: Iterable<string>): Promise<void> {
  const client = new Client(serviceUrl);
  for (const body of bodies) {
    // The client of Sluice sends such a key too.
    const headers = { 'content-type': 'application/json', 'idempotency-key': crypto.randomUUID() };
    const response = await client.request({ path: '/v1/batches', method: 'POST', headers, body });
    const text = await response.body.text();
    if (response.statusCode !== 202 || !text.includes('"duplicate":0,"conflict":0,"rejected":0')) {
      throw new Error(`not all items were accepted (${response.statusCode}): ${text.slice(0, 500)}`);
    }
  }
  await client.close();
}
