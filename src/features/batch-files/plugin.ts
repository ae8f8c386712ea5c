/** The file of a batch: store it, ask whether there is one, and download it. */
import type { FastifyInstance, FastifyReply } from 'fastify';
import { z } from 'zod';
import { type Database, forTenant } from '../../db/database.ts';
import { harmlessDownload } from '../../http/harmless-download.ts';
import { validatorButForBody } from '../../http/request-validation.ts';
import { batchParameter } from '../../http/schemas.ts';
import { sendStream } from '../../http/send-stream.ts';
import { ProblemError } from '../../system/errors.ts';
import { largestFileBytes } from '../../system/file-limit.ts';
import { findFile, partsOf, storeFile } from './batch-files.ts';
import { fileInfoSchema, fileParameters } from './schemas.ts';

const path = '/v1/batches/:batch_id/file';
const octets = 'application/octet-stream';
const content = {
  [octets]: { schema: z.string().meta({ format: 'binary', examples: ['id,name\n42,Example Ltd\n'] }) },
};
const tags = ['batches'];

interface FileDependencies {
  readonly database: Database;
}

export async function batchFilesPlugin(app: FastifyInstance, deps: FileDependencies): Promise<void> {
  // A scope of its own, for the parser of its body.
  app.register(async (scope) => addUpload(scope, deps));
  app.get(
    `${path}/info`,
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'getBatchFileInfo',
        summary: 'Describe the file of a batch',
        description: 'Its name, its size, and the settings with which it was stored.',
        tags,
        params: batchParameter,
        response: { 200: fileInfoSchema.describe('The file, if there is one') },
      },
    },
    async ({ principal, params }) => ({ file: await findFile(deps.database, principal.tenant, params.batch_id) }),
  );
  app.get(
    path,
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'getBatchFile',
        summary: 'Download the file of a batch',
        description: 'The file as it was stored, byte for byte, without the answers.',
        tags,
        params: batchParameter,
        response: { 200: { description: 'The file', content } },
      },
    },
    async (request, reply) => {
      const batchId = request.params.batch_id;
      const file = await findFile(deps.database, request.principal.tenant, batchId);
      if (file === null) throw new ProblemError('not_found', `the batch ${batchId} has no file`);
      reply.headers({ ...harmlessDownload, 'content-type': octets });
      return sendStream(request, reply as unknown as FastifyReply, partsOf(deps.database, batchId, file));
    },
  );
}

function addUpload(app: FastifyInstance, deps: FileDependencies): void {
  app.removeAllContentTypeParsers();
  app.addContentTypeParser(octets, { parseAs: 'buffer' }, async (_request: unknown, body: Buffer) => body);
  app.addContentTypeParser('*', async () => {
    throw new ProblemError('unsupported_media_type', `send the file as ${octets}`);
  });
  app.put(
    path,
    {
      config: { scope: 'submit' },
      bodyLimit: largestFileBytes,
      validatorCompiler: validatorButForBody,
      schema: {
        operationId: 'putBatchFile',
        summary: 'Store the file of a batch',
        description:
          'Keeps the table from which the batch was made, so that the dashboard can download it with the answers. The table has one row for each item, in order, and at most 32 MiB. It replaces an earlier file, and is deleted with the batch, or when one of its jobs is erased. The query parameters say how to read it; the service reads neither them nor the file.',
        tags,
        params: batchParameter,
        querystring: fileParameters,
        body: { content },
        errors: ['conflict'],
        response: { 200: fileInfoSchema.describe('The file is stored') },
      },
    },
    async ({ principal: { tenant }, params, query, body }) => {
      if (!Buffer.isBuffer(body) || body.length === 0) throw new ProblemError('invalid_request', 'the file is empty');
      const { name = 'table', header_row = null, sheet = null, delimiter = null, encoding = null, add = [] } = query;
      const settings = { ...query, name, header_row, sheet, delimiter, encoding, add: [add].flat() };
      return { file: await storeFile(forTenant(deps, tenant).database, tenant, params.batch_id, body, settings) };
    },
  );
}
