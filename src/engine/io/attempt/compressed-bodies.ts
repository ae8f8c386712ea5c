/**
 * Compresses the response bodies of an ended call, before its outcome is written to the database.
 *
 * A row has its body in `response.unpacked` if the body cannot be stored as a short text. This file moves it, deflated,
 * to `response.packed`. It does the same for each job of a bulk call (`jobRows`). A long body is compressed in the
 * thread pool, so it need not wait in the queue of `in-turn.ts`.
 */
import type { SettleRow } from '../../decisions/outcome/settle-row.ts';
import { compressBody } from '../jobs/compressed-body.ts';

export function withCompressedBodies(call: SettleRow): SettleRow | Promise<SettleRow> {
  const needsNoPacking = call.jobRows === undefined && call.response?.unpacked === undefined;
  return needsNoPacking ? call : packBodies(call);
}

async function packBodies(call: SettleRow): Promise<SettleRow> {
  // The jobs of a bulk call can share a body, which is then compressed only once.
  const packedOnes = new Map<Buffer, Promise<Buffer | null>>();
  const pack = async (row: SettleRow): Promise<SettleRow> => {
    const { response } = row;
    if (response?.unpacked === undefined) return row;
    const { unpacked, isConverted } = response;
    const packed = await packedOnes.getOrInsertComputed(unpacked, () => compressBody(unpacked, isConverted));
    return { ...row, response: { ...response, packed, unpacked: undefined } };
  };
  if (call.jobRows === undefined) return pack(call);
  const [row, ...jobRows] = await Promise.all([call, ...call.jobRows].map(pack));
  return { ...row!, jobRows };
}
