/**
 * Follows the advice of a batch until the batch has ended or needs a person.
 * docs/reference/advice.md describes the four functions that `finish` takes.
 */

// Returns undefined after a 5xx, a 429 or a broken connection, and if the job has started or ended since the poll.
async function send({ method = 'GET', path, headers, body }) {
  // If the service requires an API key, add Authorization: 'Bearer …'.
  const options = { method, headers: { 'Content-Type': 'application/json', ...headers }, body: JSON.stringify(body) };
  const response = await fetch(`http://127.0.0.1:3000${path}`, options).catch(() => undefined);
  const text = await response?.text().catch(() => undefined);
  if (text === undefined || response.status >= 500 || response.status === 429) return undefined;
  if (response.status === 409 && JSON.parse(text).code === 'conflict') return undefined;
  if (!response.ok) throw new Error(text);
  return JSON.parse(text);
}

const idOf = ({ path, body }) => JSON.stringify([path, body]);

// The titles of the problems that a request covers, one on each line.
function titlesOf(request, { batch_id, problems = [] }) {
  const isRetryOfAll =
    idOf(request) === idOf({ path: `/v1/batches/${batch_id}/retry`, body: { filter: { in_doubt: false } } });
  const covers = ({ kind, advised_requests }) =>
    advised_requests.some((each) => idOf(each) === idOf(request)) ||
    (isRetryOfAll && (kind === 'failed' || kind === 'held')) ||
    (request.path.endsWith('/resume') && kind === 'stopped');
  return problems
    .filter(covers)
    .map(({ title }) => title)
    .join('\n');
}

/** Returns the last poll. */
export async function finish(batchId, { tookEffect, replacedKey, isFixed, isWanted }, requestsLeft = 5000) {
  async function isAbsent(key) {
    if ((await tookEffect(key)) !== false) return false;
    const oldKey = await replacedKey(key);
    return !oldKey || isAbsent(oldKey);
  }
  const conditions = {
    cause_fixed: isFixed,
    still_wanted: (key) => isWanted(key),
    not_wanted: async (key) => !(await isWanted(key)),
    record_exists: async (key) => (await tookEffect(key)) === true,
    record_absent: isAbsent,
  };
  // A `when` such as `cause_fixed_and_still_wanted` has several conditions. An unknown condition is false.
  async function holds({ when, idempotency_key: key }, titles) {
    for (const name of when?.split('_and_') ?? []) if (!(await conditions[name]?.(key, titles))) return false;
    return true;
  }
  const timesSent = new Map();
  while (true) {
    const poll = await send({ path: `/v1/batches/${batchId}` });
    if (poll?.conclusion === 'action_required') {
      const due = poll.advised_requests.filter(
        (each) => !each.search_after || Date.parse(each.search_after) <= Date.now(),
      );
      let chosen;
      for (const each of due) if (!chosen && (await holds(each, titlesOf(each, poll)))) chosen = each;
      if (chosen) {
        const id = idOf(chosen);
        const times = timesSent.get(id) ?? 0;
        if (requestsLeft-- <= 0 || times === 20) return poll;
        if (await send(chosen)) timesSent.set(id, times + 1);
      } else if (due.length === poll.advised_requests.length) return poll;
    } else if (poll?.conclusion) return poll;
    await new Promise((resolve) => setTimeout(resolve, 5000));
  }
}
