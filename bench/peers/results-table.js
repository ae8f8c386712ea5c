/**
 * A table of responses, for a queue that keeps none. A task waits until its response is stored, so a crash loses none.
 * The responses that arrive during one insert share the next one.
 */
import pg from 'pg';

const insert = `
  insert into results select * from unnest($1::bigint[], $2::text[])
  on conflict (job_id) do update set response = excluded.response`;

/** @type {(connectionString: string) => Promise<(jobId: string, response: string) => Promise<unknown>>} */
export async function openResultsTable(connectionString) {
  const client = new pg.Client({ connectionString });
  await client.connect();
  await client.query('create table results (job_id bigint primary key, response text not null)');
  let ids = [];
  let responses = [];
  let lastInsert = Promise.resolve();
  const flush = () => {
    const values = [ids, responses];
    [ids, responses] = [[], []];
    return client.query({ name: 'insert-results', text: insert, values });
  };
  return (jobId, response) => {
    if (ids.length === 0) lastInsert = lastInsert.then(flush);
    ids.push(jobId);
    responses.push(response);
    return lastInsert;
  };
}
