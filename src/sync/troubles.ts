/** Why a record is not confirmed, and what its user does next. */

const adopt =
  'Search the API for the record, and run once with --adopt FILE: give its id as api_id, or an empty api_id if the API lacks it';
const late = 'A create can take effect late, so a search proves its absence only ten minutes after the call';

/** BATCH stands for the id of the job's batch. */
export const troubles = {
  refused: { needsPerson: false, step: 'Correct its row. The next run sends it again' },
  failed: { needsPerson: false, step: 'The next run sends it again' },
  suspect: { needsPerson: false, step: 'The response looks like an error, so the next run sends it again' },
  missing: {
    needsPerson: false,
    step: 'The record may be gone. If the next run gets this response too, it creates the record again, or counts its delete as done. If --record-path or an adopted id is wrong, correct it first',
  },
  rejected: { needsPerson: false, step: 'Sluice has not accepted the call. Correct its row or the options' },
  unfinished: { needsPerson: false, step: 'Its call has not ended. The next run goes on with it' },
  blocked: { needsPerson: true, step: 'Its call waits until that is resolved. See: sluice watch BATCH' },
  held: {
    needsPerson: true,
    step: `Its job is held. ${adopt}. ${late}. You can also decide the job, with the id in a receipt's body: sluice failures BATCH`,
  },
  in_doubt: { needsPerson: true, step: `Its create may have taken effect, so it is not repeated. ${adopt}. ${late}` },
  no_id: {
    needsPerson: true,
    step: `The answer has no id at --id (default: /id). To see the answers: sluice answers BATCH. If they have none: ${adopt}`,
  },
  forgotten: { needsPerson: true, step: `Sluice has deleted its create, which may have taken effect. ${adopt}` },
  id_reused: { needsPerson: true, step: `The API has given its id to the record of another key. ${adopt}` },
  unproven: {
    needsPerson: true,
    step: `No update of another record has succeeded, so check --record-path and --update-method. If they are right: ${adopt}`,
  },
  many_gone: {
    needsPerson: true,
    step: `More records are gone than a run may delete. If that is true, run once with a higher --max-missing. Otherwise: ${adopt}`,
  },
} as const;

export type Trouble = keyof typeof troubles;
