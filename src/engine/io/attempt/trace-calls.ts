/**
 * Records each call to an upstream as a span. The span of a batch with one item belongs to the submitter's trace. The spans of a
 * larger batch only link to that trace, because a trace with a million spans would be useless. Loaded only if tracing is on.
 */
import {
  type Context,
  isSpanContextValid,
  ROOT_CONTEXT,
  type SpanContext,
  SpanKind,
  SpanStatusCode,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import { eq } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { orm } from '../../../db/orm.ts';
import { batches } from '../../../db/schema.ts';
import type { SettleRow } from '../../decisions/outcome/settle-row.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { CallTracer } from './run-attempt.ts';

/** The number of batches whose submitter is remembered. The oldest one is removed first. */
const maxRemembered = 1_000;

interface Submitter {
  readonly parent: Context;
  readonly links: ReadonlyArray<{ readonly context: SpanContext }>;
}

const unknownSubmitter: Submitter = { parent: ROOT_CONTEXT, links: [] };

export function traceCalls(tracer: Tracer, database: Database): CallTracer {
  const submitters = new Map<string, Promise<Submitter>>();
  const submitterOf = (batchId: string) => {
    const known = submitters.get(batchId);
    if (known !== undefined) return known;
    if (submitters.size >= maxRemembered) submitters.delete(submitters.keys().next().value!);
    const submitter = readSubmitter(database, batchId).catch(() => unknownSubmitter);
    submitters.set(batchId, submitter);
    return submitter;
  };
  return {
    async start(job, upstream, booking) {
      const { parent, links } = await submitterOf(job.batchId);
      await booking?.untilStart();
      const attributes = attributesOf(job, upstream);
      const span = tracer.startSpan(job.method, { kind: SpanKind.CLIENT, links: [...links], attributes }, parent);
      const { traceId, spanId, traceFlags } = span.spanContext();
      return {
        traceparent: `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`,
        end({ status, outcome, error }: SettleRow) {
          if (status !== null) span.setAttribute('http.response.status_code', status);
          span.setAttribute('sluice.outcome', outcome ?? 'not_started');
          if (outcome !== 'success') span.setStatus({ code: SpanStatusCode.ERROR, message: error ?? outcome ?? '' });
          span.end();
        },
      };
    },
  };
}

function attributesOf(job: ClaimedJob, upstream: Upstream) {
  return {
    'http.request.method': job.method,
    'server.address': new URL(job.account?.baseUrl ?? upstream.base_url).hostname,
    'sluice.upstream': job.upstream,
    'sluice.job_id': job.jobId,
    'sluice.batch_id': job.batchId,
    'sluice.attempt': job.calls + 1,
  };
}

async function readSubmitter(database: Database, batchId: string): Promise<Submitter> {
  const batch = await readTraceparent(database, batchId);
  const context = batch === null ? null : parseTraceparent(batch.traceparent);
  if (context === null) return unknownSubmitter;
  return batch?.total === 1
    ? { parent: trace.setSpanContext(ROOT_CONTEXT, context), links: [] }
    : { parent: ROOT_CONTEXT, links: [{ context }] };
}

/**
 * Reads the W3C `traceparent` header of the request that submitted a batch, and the batch's number of items. null: the
 * request had none, or the batch is gone. Index used: batches_pkey.
 */
async function readTraceparent(database: Database, batchId: string) {
  const [row] = await orm(database, 'read-traceparent')
    .select({ traceparent: batches.traceparent, total: batches.total })
    .from(batches)
    .where(eq(batches.id, batchId));
  return row?.traceparent == null ? null : { traceparent: row.traceparent, total: row.total };
}

function parseTraceparent(text: string): SpanContext | null {
  const [, traceId = '', spanId = '', flags = ''] = text.split('-');
  const context = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
  return isSpanContextValid(context) ? context : null;
}
