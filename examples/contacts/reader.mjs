import { addEvent, transaction } from './store.mjs';

/** Handles each result once, because its effects and its cursor are in one transaction. */
export async function readResults({ pool, sluice, signal }) {
  let { cursor } = (await pool.query('SELECT cursor FROM feed')).rows[0];
  for await (const result of sluice.results({ cursor, signal })) {
    await transaction(pool, async (db) => {
      const advance = 'UPDATE feed SET cursor = $2 WHERE cursor IS NOT DISTINCT FROM $1';
      const { rowCount } = await db.query(advance, [cursor, result.cursor]);
      if (rowCount === 0) throw new Error('another reader has moved the cursor');
      await storeResult(db, result);
    });
    cursor = result.cursor;
  }
}

async function storeResult(db, { idempotency_key, state, reason, message, suspect, metadata, body }) {
  const values = [idempotency_key, suspect ? 'suspect' : state, state === 'failed' ? (message ?? reason) : reason];
  const { rowCount } = await db.query('UPDATE outbox SET state = $2, detail = $3 WHERE key = $1', values);
  if (rowCount === 0) return; // Another program has submitted this call.
  if (state !== 'succeeded' || suspect) return; // The body is an error, or there is none.
  if (metadata?.kind === 'update' && body?.id) await welcome(db, metadata.contact, body.id);
}

/**
 * The dependent call. It needs the id that the CRM gave to the contact.
 *
 * An update whose path needs that id works the same way. Until the id is known, keep the change, and mark the contact. Add one
 * update here for a marked contact, and lock its row in both steps. If the API refuses the create, the next change adds a new one.
 */
async function welcome(db, contact, crmId) {
  const first = await db.query('UPDATE contacts SET crm_id = $2 WHERE id = $1 AND crm_id IS NULL', [contact, crmId]);
  if (first.rowCount === 0) return;
  await addEvent(db, { method: 'POST', path: '/welcomes', body: { to: crmId }, metadata: { kind: 'welcome' } });
}
