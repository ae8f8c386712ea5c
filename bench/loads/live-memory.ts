/** The memory that the gateway needs to pass a long response to a slow reader. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { systemClock as clock } from '../../src/system/clock.ts';
import { eventStream, json, type Responder, startRecordingApi } from '../../test/support/recording-api.ts';
import { inWords } from '../figures.ts';
import { withKey } from './live-call.ts';
import { residentMb } from './resident-memory.ts';
import type { Scene } from './scene.ts';

const megabyte = 1_000_000;
const [smallMb, largeMb, maxGrowthMb] = [2, 200, 50];
/** The reader first reads nothing for this time. A gateway without back-pressure would meanwhile take the whole response. */
const stallMs = 2_000;
const readerMbPerSecond = 40;
/** 50 events of 1,000 bytes. */
const piece = Buffer.from(`data: {"text":"${'x'.repeat(981)}"}\n\n`.repeat(50));

const headersOfKind = {
  bytes: { 'content-type': 'application/octet-stream' },
  events: eventStream,
  gzip: { ...json, 'content-encoding': 'gzip' },
} as const;

const respond: Responder = async (response, { url }) => {
  const [, kind, megabytes] = url.split('/');
  const pieces = Array.from({ length: (Number(megabytes) * megabyte) / piece.length }, () => piece);
  response.writeHead(200, headersOfKind[kind as keyof typeof headersOfKind]);
  return kind === 'gzip' ? pipeline(pieces, createGzip({ level: 1 }), response) : pipeline(pieces, response);
};

/** A new process for each measurement, because a process keeps the memory that it once had. */
async function start(scene: Scene) {
  // With a secret and `settle_from`, Sluice looks into the bodies.
  const fleet = await scene.startFleet({ env: { SLUICE_SECRETS: 'API_KEY', API_KEY: 'token-of-the-provider' } });
  const { client, replicas } = fleet;
  const api = await startRecordingApi(scene, respond);
  const headers = { authorization: 'Bearer ${API_KEY}' };
  await client.putUpstream('api', api.url, { gateway: true, headers, timeout_ms: 120_000 });
  await client.putRateLimit('tokens', { limit: 1_000, per: 1, settle_from: ['/usage/tokens'], upstreams: ['api'] });
  const open = async (path: string) => {
    const [response] = await once(get(`${client.baseUrl}/gateway/api/${path}`, { headers: withKey }), 'response');
    return response as IncomingMessage;
  };
  return { fleet, open, pid: replicas[0]!.pid };
}

export async function liveMemory(scene: Scene): Promise<void> {
  for (const kind of Object.keys(headersOfKind)) {
    const { fleet, open, pid } = await start(scene);
    const small = await readSlowly(await open(`${kind}/${smallMb}`), pid);
    const { bytes, peakMb } = await readSlowly(await open(`${kind}/${largeMb}`), pid);
    scene.check(
      bytes === largeMb * megabyte && peakMb - small.peakMb <= maxGrowthMb,
      `${largeMb} MB of ${kind} need at most ${maxGrowthMb} MB more memory than ${smallMb} MB`,
      `${inWords(peakMb)} MB against ${inWords(small.peakMb)} MB; ${inWords(bytes)} bytes arrived`,
    );
    await fleet.stop();
  }
}

/** Returns the length of the body, and the most resident memory that the process had meanwhile. */
async function readSlowly(response: IncomingMessage, pid: number): Promise<{ bytes: number; peakMb: number }> {
  await clock.sleep(stallMs);
  let [bytes, peakMb, pauses] = [0, await residentMb(pid), 0];
  for await (const { length } of response) {
    bytes += length;
    if (bytes < (pauses + 1) * megabyte) continue;
    pauses += 1;
    peakMb = Math.max(peakMb, await residentMb(pid));
    await clock.sleep(1000 / readerMbPerSecond);
  }
  return { bytes, peakMb };
}
