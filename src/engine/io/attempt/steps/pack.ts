/**
 * Builds one pack from several jobs, and reads its response into an outcome for each job.
 *
 * For example, three jobs each have a body with one element in `records`. The worker sends one POST with all three
 * elements, and takes its path and headers from the leader. `decidePack` then finds each job's result in the response.
 * If a `follow` rule matches instead, the API does the work later, and the jobs will poll for it.
 */
import { decideAcceptance } from '../../../decisions/operations/accept.ts';
import { acceptPack, decidePack, refuseLateRepeat } from '../../../decisions/packs/decide-pack.ts';
import { onlyElementOf } from '../../../decisions/packs/pack-element.ts';
import { buildOutboundRequest } from '../../../decisions/requests/build-request.ts';
import type { Costs } from '../../../model/definitions/costs.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { PackEntry } from '../../../model/definitions/pack-entry.ts';
import { type JobAt, jobsOfCall } from '../../../model/jobs/job.ts';
import { packRow } from '../pack-row.ts';
import type { OpenStep } from '../step.ts';

interface PackBody {
  /** The first body, with the elements of all in its array. */
  readonly text: string;
  readonly elements: readonly Buffer[];
}

const comma = Buffer.from(',');

export function openPack(leader: JobAt<'pack'>, upstream: Upstream): OpenStep {
  const { entry, isSealed } = leader.pack;
  const jobs = jobsOfCall(leader);
  const body = joinBodies(
    entry,
    jobs.map((job) => job.body),
  );
  const isRepeatable = entry.repeatable || leader.supersede === true;
  const pack = { jobs, entry, isSealed, isRepeatable, ...(body && { elements: body.elements }) };
  const call = { ...leader, body: body?.text ?? null, costs: costsOf(leader) };
  return {
    job: call,
    refuse: () => refuseLateRepeat(pack, upstream),
    build(ofAccount, sources, traceparent) {
      if (body !== null) return buildOutboundRequest(call, ofAccount, sources, traceparent);
      return {
        kind: 'not_sent',
        code: 'invalid_body',
        error: `the body has no array with one element at "${entry.items}"`,
      };
    },
    read(ended, context) {
      const accepted = decideAcceptance(leader, upstream, ended.result, context);
      const decision = accepted ? acceptPack(pack, accepted) : decidePack(pack, upstream, ended.result, context);
      return packRow(call, upstream, ended, decision);
    },
  };
}

/**
 * What the whole pack costs under each rate limit. Only the limits that appear in the leader's own `costs` are listed.
 */
function costsOf({ costs, pack }: JobAt<'pack'>): Costs | null {
  return costs && Object.fromEntries(Object.entries(costs).map(([limit, own]) => [limit, pack.costs?.[limit] ?? own]));
}

/**
 * Builds the body of a pack. Each job's body has an array with one element: `{"records":[1]}` and `{"records":[2]}`
 * become `{"records":[1,2]}`. null: a body does not have exactly one element.
 *
 * The same jobs in the same order always give the same bytes, so a repeat under the same idempotency key is identical.
 */
function joinBodies(entry: PackEntry, texts: readonly (string | null)[]): PackBody | null {
  const bodies = texts.map((text) => Buffer.from(text ?? ''));
  const elements = bodies.flatMap((body) => onlyElementOf(body, entry) ?? []);
  const [around, first] = [bodies[0], elements[0]];
  if (around === undefined || first === undefined || elements.length < bodies.length) return null;
  const end = first.byteOffset - around.byteOffset + first.length;
  const added = elements.slice(1).flatMap((element) => [comma, element]);
  return {
    text: Buffer.concat([around.subarray(0, end), ...added, around.subarray(end)]).toString(),
    elements,
  };
}
