/** An API, a worker, and an upstream `recorder` on loopback that keeps the bytes of each call. */
import type { Test } from 'tap';
import { eventually } from './eventually.ts';
import { useIntake } from './intake.ts';
import { type SeenRequest, startRecordingApi } from './recording-api.ts';
import { startWorker } from './worker.ts';

/** The first call of a job to `/fails-once` gets a 500. */
export async function useRecorder(t: Test) {
  const callsOf = (jobId: unknown): SeenRequest[] => seen.filter(({ headers }) => headers['sluice-job-id'] === jobId);
  const fails = (call: SeenRequest) => call.url === '/fails-once' && call === callsOf(call.headers['sluice-job-id'])[0];
  const { url: base_url, seen } = await startRecordingApi(t, (response, call) =>
    response.writeHead(fails(call) ? 500 : 200).end('{}'),
  );
  const intake = await useIntake(t);
  /** Defines an upstream at this address. */
  const define = (name: string, definition: object) =>
    intake.putUpstream(name, { base_url, allow_private_addresses: true, ...definition });
  await define('recorder', {});
  await startWorker(t, { ...intake, awake: true });
  /** Waits for the successful call of a job. */
  const callOf = async (jobId: string | undefined) => {
    await eventually(`the call of job ${jobId}`, () => !callsOf(jobId).every(fails));
    const calls = callsOf(jobId).map((call) => ({ ...call, jobId, body: Buffer.from(call.body, 'latin1') }));
    return { ...calls.at(-1)!, earlier: calls.slice(0, -1) };
  };
  let sent = 0;
  /** Submits an item with these members, given as JSON text, and waits for its call. */
  const send = async (members: string) => {
    const item = `{"idempotency_key":"sent-${++sent}",${members}}`;
    const { body } = await intake.post(`{"defaults":{"upstream":"recorder","path":"/"},"items":[${item}]}`);
    if (body.items?.[0]?.verdict !== 'accepted') throw new Error(`not accepted: ${JSON.stringify(body)}`);
    return callOf(body.items[0].job_id ?? undefined);
  };
  return { intake, define, callOf, send };
}
