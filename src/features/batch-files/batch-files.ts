/**
 * Keeps the file from which a batch was made, so that a client can write its table again with the answers. The service never reads
 * its content. It is stored in parts, so that no statement is long and a download needs the memory of one part.
 */
import { createHash } from 'node:crypto';
import { and, eq, sql } from 'drizzle-orm';
import type { Database } from '../../db/database.ts';
import { orm } from '../../db/orm.ts';
import { batches, batchFiles } from '../../db/schema.ts';
import { inTransaction } from '../../db/transaction.ts';
import { mayStoreFile } from '../../engine/io/jobs/after-erasure.ts';
import { LongWork } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import { requireBatch } from '../batches/get-batch.ts';
import type { BatchFile, FileSettings } from './schemas.ts';

const partBytes = 524_288;

/** Replaces an earlier file in one step. Throws a ProblemError `not_found`, or `conflict` after an erasure. */
export async function storeFile(
  database: Database,
  tenant: string,
  batchId: string,
  bytes: Buffer,
  settings: FileSettings,
): Promise<BatchFile> {
  await requireBatch(database, tenant, batchId);
  const parts = Array.from({ length: Math.ceil(bytes.length / partBytes) }, (_, part) =>
    bytes.subarray(part * partBytes, (part + 1) * partBytes),
  );
  const hash = createHash('sha256');
  await new LongWork().map(parts, (part) => hash.update(part));
  const file = { ...settings, size: bytes.length, sha256: hash.digest('hex') };
  await inTransaction(database, async (client) => {
    // Two uploads take turns, and retention waits.
    const [batch] = await orm(client)
      .select({ id: batches.id })
      .from(batches)
      .where(eq(batches.id, batchId))
      .for('no key update');
    if (batch === undefined) throw new ProblemError('not_found', `there is no batch ${batchId}`);
    if (!(await mayStoreFile(client, tenant, batchId)))
      throw new ProblemError('conflict', 'a job of this batch was erased, so its file is not stored');
    await orm(client).delete(batchFiles).where(eq(batchFiles.batchId, batchId));
    for (const [part, bytes] of parts.entries()) {
      await orm(client)
        .insert(batchFiles)
        .values({ batchId, part, bytes, settings: part === 0 ? file : null });
    }
  });
  return file;
}

/** null: the batch has no file. Throws a ProblemError `not_found` if the tenant has no such batch. */
export async function findFile(database: Database, tenant: string, batchId: string): Promise<BatchFile | null> {
  await requireBatch(database, tenant, batchId);
  const [first] = await orm(database)
    .select({ settings: batchFiles.settings })
    .from(batchFiles)
    .where(isPart(batchId, 0));
  return (first?.settings as BatchFile | undefined) ?? null;
}

/** Throws if the file is replaced or deleted meanwhile, so that no client gets a mixture of two. */
export async function* partsOf(database: Database, batchId: string, file: BatchFile): AsyncGenerator<Buffer> {
  const isSameFile = sql`exists (select from ${batchFiles} head
    where head.batch_id = ${batchId} and head.part = 0 and head.settings ->> 'sha256' = ${file.sha256})`;
  for (let part = 0, sent = 0; sent < file.size; part += 1) {
    const [row] = await orm(database)
      .select({ bytes: batchFiles.bytes })
      .from(batchFiles)
      .where(and(isPart(batchId, part), isSameFile));
    if (row === undefined) throw new ProblemError('conflict', 'the file was replaced or deleted; download it again');
    sent += row.bytes.length;
    yield row.bytes;
  }
}

function isPart(batchId: string, part: number) {
  return and(eq(batchFiles.batchId, batchId), eq(batchFiles.part, part));
}
