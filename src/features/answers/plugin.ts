/** The answer of one job as bytes, and the answers of a batch as lines or as a table. */

import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { ndjson, prefersCsv } from '../../http/accept.ts';
import { closingSignal } from '../../http/closing-signal.ts';
import { harmlessDownload } from '../../http/harmless-download.ts';
import { invalidParameter } from '../../http/invalid-parameter.ts';
import { problemLine } from '../../http/problem-line.ts';
import { batchParameter, jobParameter } from '../../http/schemas.ts';
import { type Heartbeat, sendStream, untilGone } from '../../http/send-stream.ts';
import { LongWork } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import type { Logger } from '../../system/logger.ts';
import { type AnswerForm, fieldsIssue, tableHead, usualFields } from '../answer-text/answer-lines.ts';
import type { StoredAnswer } from '../answer-text/stored-answer.ts';
import type { BatchWatches, WatchDependencies } from '../batches/events/batch-watches.ts';
import { type EventPosition, parseEventId, startPosition } from '../batches/events/event-position.ts';
import { requireBatch } from '../batches/get-batch.ts';
import type { ReadingThreads } from '../submit/reading-threads.ts';
import { exportAnswers, followAnswers, getAnswer } from './export-answers.ts';
import { answerFilters, answerLineSchema, followParameters } from './schemas.ts';
import { maxAtOnce, textOfAnswer } from './text-of-answer.ts';

const csv = 'text/csv';

type AnswerDependencies = WatchDependencies & {
  readonly logger: Logger;
  readonly threads: ReadingThreads;
  readonly watches: BatchWatches;
};

export async function answersPlugin(app: FastifyInstance, deps: AnswerDependencies): Promise<void> {
  batchAnswersRoute(app, deps);
  jobAnswerRoute(app, deps);
}

function jobAnswerRoute(app: FastifyInstance, deps: AnswerDependencies): void {
  app.get(
    '/v1/jobs/:job_id/answer',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'getAnswer',
        summary: 'Read the answer to a job',
        description:
          'The body of the response that ended the job, byte for byte, with its content type. `Sluice-Answer-Status` has the status, unless the body is from a receipt without one. `Sluice-Answer-Complete` is `false` if only the start of the body is stored. A job of a pack gets its element of the response, or `null`.',
        tags: ['answers'],
        params: jobParameter,
        response: { 200: { description: 'The body', content: { '*/*': { schema: z.string() } } } },
      },
    },
    async (request, reply) => {
      const answer = await getAnswer(deps, request.principal.tenant, request.params.job_id);
      reply.headers({
        'content-type': answer.contentType === '' ? 'application/octet-stream' : answer.contentType,
        ...(answer.status !== null && { 'sluice-answer-status': String(answer.status) }),
        'sluice-answer-complete': String(answer.complete),
        ...harmlessDownload,
      });
      return reply.send(answer.body as never);
    },
  );
}

function batchAnswersRoute(app: FastifyInstance, deps: AnswerDependencies): void {
  const closing = closingSignal(app);
  app.get(
    '/v1/batches/:batch_id/answers',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'exportAnswers',
        summary: 'Export the answers of a batch',
        description:
          'One line for each accepted or duplicate item, in order, at the pace of the client. With `follow=true`, lines come as jobs end, until the batch ends; empty lines keep the connection open. With `Accept: text/csv` the answers come as a table with the columns of `fields`. An export that breaks off ends with a line `{"error": …}`.',
        tags: ['answers'],
        params: batchParameter,
        querystring: z.strictObject({
          ...answerFilters,
          ...followParameters,
          fields: z
            .string()
            .optional()
            .describe(
              `Columns of the table, separated by commas: members of the lines, headers like \`header:location\`, or JSON pointers into the body, like \`/data/id\`. At most 200 columns, of which three may contain the same value. Default: \`${usualFields.join(',')}\``,
            ),
          excel: z
            .enum(['true', 'false'])
            .optional()
            .describe('true: the table begins with a byte order mark, and its rows end with CRLF'),
        }),
        response: {
          200: {
            description: 'The answers',
            content: { [csv]: { schema: z.string() }, [ndjson]: { schema: answerLineSchema } },
          },
        },
      },
    },
    async (request, reply) => {
      const { state = null, status = null, after = -1, follow, cursor, fields, excel } = request.query;
      const { tenant } = request.principal;
      const batchId = request.params.batch_id;
      const filter = { state, status, after };
      const write = (answer: StoredAnswer, form: AnswerForm) => textOfAnswer(deps.threads, tenant, answer, form);
      reply.header('vary', 'accept');
      if (prefersCsv(request.headers.accept)) {
        if (follow === 'true')
          throw invalidParameter('follow', 'is for lines; a table contains only the answers stored so far');
        const form = { fields: columnsOf(fields), excel: excel === 'true' };
        const groups = await exportAnswers(deps, tenant, batchId, filter);
        reply.headers({
          'content-type': `${csv}; charset=utf-8`,
          'content-disposition': 'attachment; filename="answers.csv"',
        });
        const rows = async function* () {
          yield tableHead(form);
          yield* textsOf(groups, (answer) => write(answer, form));
        };
        // CSV has no error line, so an error aborts the connection.
        return sendStream(request, reply as unknown as FastifyReply, rows());
      }
      if (fields !== undefined) throw invalidParameter('fields', `are for tables: send "Accept: ${csv}"`);
      if (excel === 'true') throw invalidParameter('excel', `is for tables: send "Accept: ${csv}"`);
      if (follow !== 'true' && cursor !== undefined) throw invalidParameter('cursor', 'is for follow=true');
      reply.type(ndjson);
      const untyped = reply as unknown as FastifyReply;
      if (follow !== 'true') {
        const groups = await exportAnswers(deps, tenant, batchId, filter);
        return sendLines(
          deps,
          request,
          untyped,
          textsOf(groups, (answer) => write(answer, {})),
        );
      }
      const position = positionOf(await request.openCursor(z.string()));
      await requireBatch(deps.database, tenant, batchId);
      const followed = async function* () {
        const { signal, release } = untilGone(untyped, closing);
        const following = deps.watches.follow({ tenant, batchId }, request.reading);
        const options = { ...filter, position };
        try {
          for await (const answers of followAnswers({ ...deps, following }, batchId, options, signal)) {
            const cursors = await Promise.all(answers.map((each) => request.sealCursor(each.position)));
            yield* textOfGroup(answers, ({ answer }, at) => write(answer, { cursor: cursors[at] ?? undefined }));
          }
        } finally {
          following.end();
          release();
        }
        if (closing.aborted)
          throw new ProblemError('shutting_down', 'this process is shutting down; continue with the cursor');
      };
      return sendLines(deps, request, untyped, followed(), { clock: deps.clock, text: '\n' });
    },
  );
}

async function* textsOf(
  groups: AsyncIterable<readonly StoredAnswer[]>,
  write: (answer: StoredAnswer) => Promise<Uint8Array[]>,
): AsyncGenerator<Uint8Array> {
  for await (const group of groups) yield* textOfGroup(group, write);
}

/** Joins short parts, so that they need only one write. Long parts are sent without a copy. */
async function* textOfGroup<T>(
  group: readonly T[],
  write: (each: T, at: number) => Promise<Uint8Array[]>,
): AsyncGenerator<Uint8Array> {
  const work = new LongWork();
  const short: Uint8Array[] = [];
  for (const [at, each] of group.entries()) {
    // All parts of a line are ready before the first is sent, so that an error does not end up inside a line.
    const parts = await write(each, at);
    if (parts.every(({ length }) => length <= maxAtOnce)) short.push(...parts);
    else yield* [Buffer.concat(short.splice(0)), ...parts].filter(({ length }) => length > 0);
    await work.rest();
  }
  if (short.length > 0) yield Buffer.concat(short);
}

function sendLines(
  { logger }: AnswerDependencies,
  request: FastifyRequest,
  reply: FastifyReply,
  lines: AsyncIterable<Uint8Array>,
  heartbeat?: Heartbeat,
): never {
  const all = async function* (): AsyncGenerator<Uint8Array | string> {
    try {
      yield* lines;
    } catch (error) {
      yield problemLine(logger, request, error);
    }
  };
  return sendStream(request, reply, all(), heartbeat);
}

function columnsOf(fields: string | undefined): readonly string[] {
  if (fields === undefined) return usualFields;
  const columns = fields.split(',').map((field) => field.trim());
  const issue = fieldsIssue(columns);
  if (issue !== null) throw invalidParameter('fields', issue);
  return columns;
}

function positionOf(id: string | undefined): EventPosition {
  if (id === undefined) return startPosition;
  const position = parseEventId(id);
  if (position === null) throw invalidParameter('cursor', 'is not a cursor from a line of this export');
  return position;
}
