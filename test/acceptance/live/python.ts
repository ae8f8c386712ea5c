/** Python's `requests` makes the same calls directly and through the gateway. Its results and its requests must be equal. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual, promisify } from 'node:util';
import { comparable, eventStream, json, type Responder, startRecordingApi } from '../../support/recording-api.ts';
import { adminKey, type Scene } from '../scene.ts';

const script = fileURLToPath(new URL('with-requests.py', import.meta.url));
const token = 'token-of-the-provider';

const respond: Responder = (response, { url, headers, body }) => {
  const link = `<http://${headers.host}/pages?page=2>; rel="next"`;
  if (url === '/stream') response.writeHead(200, eventStream).end('data: 1\n\ndata: 2\n\n');
  else if (url === '/pages') response.writeHead(200, { ...json, link }).end('[1]');
  else response.writeHead(url === '/missing' ? 404 : 200, json).end(JSON.stringify({ url, bytes: body.length }));
};

export async function python(scene: Scene): Promise<void> {
  const fleet = await scene.startFleet({ env: { SLUICE_SECRETS: 'API_KEY', API_KEY: token } });
  const api = await startRecordingApi(scene, respond);
  await fleet.client.putUpstream('api', api.url, { gateway: true, headers: { authorization: 'Bearer ${API_KEY}' } });
  const run = async (baseUrl: string, key: string) => {
    // Without an environment, `requests` uses no proxy.
    const { stdout } = await promisify(execFile)('/usr/bin/python3', [script, baseUrl, key], { env: {} });
    return { results: stdout.trim().split('\n'), requests: api.seen.splice(0).map(comparable) };
  };
  const direct = await run(api.url, token);
  const live = await run(`${fleet.client.baseUrl}/gateway/api`, adminKey);
  for (const what of ['results', 'requests'] as const) {
    const isSame = isDeepStrictEqual(live[what], direct[what]);
    const measured = isSame ? `all ${direct[what].length}` : JSON.stringify([direct[what], live[what]]);
    scene.check(isSame, `Python's ${what} are the same through the gateway`, measured);
  }
  await fleet.stop();
}
