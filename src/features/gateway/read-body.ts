/**
 * Reads the body of a live call as bytes, whatever its type. It stays in memory, because a throttled call is sent again.
 * `http/slow-clients.ts` ends a body that stops coming.
 */
import type { IncomingMessage } from 'node:http';
import { discardBody } from '../../http/discard-body.ts';
import { memoryIsFull } from '../../http/memory-is-full.ts';
import { ProblemError } from '../../system/errors.ts';
import type { MemoryShare } from '../../system/memory-budget.ts';
import { maxLineBytes } from '../submit/ndjson/split-lines.ts';

/** About what a Buffer takes besides its bytes. Without it, a body in pieces of one byte could fill the heap. */
const bytesPerPiece = 256;

/** null: the request has no body. Rejects with a ProblemError. @param left aborts when the caller has left */
export async function readBody(
  request: IncomingMessage,
  memory: MemoryShare,
  left: AbortSignal,
): Promise<Buffer | null> {
  const { 'content-length': length, 'transfer-encoding': coding } = request.headers;
  if (length === undefined && coding === undefined) return null;
  if (Number(length) > maxLineBytes) throw tooLarge();
  return new Promise((resolve, reject) => {
    const pieces: Buffer[] = [];
    let bytes = 0;
    const refuse = (problem: ProblemError) => {
      request.off('data', add).off('end', end);
      pieces.length = 0;
      void discardBody(request);
      reject(problem);
    };
    const add = (piece: Buffer) => {
      bytes += piece.length;
      if (bytes > maxLineBytes) refuse(tooLarge());
      else if (memory.tryTake(piece.length + bytesPerPiece)) pieces.push(piece);
      else refuse(memoryIsFull());
    };
    const end = () => resolve(Buffer.concat(pieces.splice(0)));
    const breakOff = () => reject(new ProblemError('invalid_request', 'the body broke off'));
    request.on('data', add).once('end', end);
    left.addEventListener('abort', breakOff);
    if (left.aborted) breakOff();
  });
}

function tooLarge(): ProblemError {
  return new ProblemError('payload_too_large', `the body is larger than the limit of ${maxLineBytes} bytes (16 MiB)`);
}
