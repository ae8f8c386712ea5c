/** The client's loop over the cursor of an action, against scripted responses. */
import t from 'tap';
import { SluiceClient } from '../../../../src/clients/library/index.ts';

const filter = { state: 'held', metadata: { buyer: 17 } } as const;

/** A number is the status of a failure. */
function setup(...responses: Array<object | number>) {
  const bodies: Array<{ cursor: string | null }> = [];
  const urls: URL[] = [];
  const client = new SluiceClient({
    async fetch(input, init) {
      urls.push(new URL(String(input)));
      bodies.push(JSON.parse(String(init?.body ?? null)));
      const next = responses.shift() ?? 400;
      if (typeof next === 'number') return new Response(null, { status: next });
      return Response.json({ changed: 0, skipped: 0, by_state: {}, next_cursor: null, ...next });
    },
  });
  return { client, bodies, urls };
}

t.test('an action follows the cursor past an empty page, and adds up the responses', async (t) => {
  const partial_packs = [{ pack_id: 'p' }];
  const warnings = ['Look first.'];
  const { client, bodies } = setup(
    {
      changed: 2,
      skipped: 3,
      overtaken: 1,
      in_doubt: 2,
      warnings,
      by_state: { held: 2 },
      partial_packs,
      next_cursor: 'a',
    },
    { next_cursor: 'b' },
    { changed: 5, skipped: 1, in_doubt: 1, warnings, by_state: { held: 5 }, partial_packs },
  );
  const progress: number[] = [];
  const total = await client.retryJobs(filter, { dryRun: true, onProgress: ({ changed }) => progress.push(changed) });
  t.strictSame(total, {
    changed: 7,
    skipped: 4,
    overtaken: 1,
    in_doubt: 3,
    warnings,
    by_state: { held: 7 },
    partial_packs,
  });
  t.strictSame(progress, [2, 2, 7]);
  t.strictSame(
    bodies,
    [null, 'a', 'b'].map((cursor) => ({ filter, dry_run: true, cursor })),
  );
});

t.test('after a 503, only the first request of a retry is not repeated', async (t) => {
  await t.rejects(setup(503, {}).client.retryJobs(filter), { status: 503 });
  t.equal((await setup(503, { changed: 1 }).client.cancelJobs(filter)).changed, 1);
  const { client, bodies } = setup({ next_cursor: 'a' }, 503, {});
  await client.retryJobs(filter);
  t.strictSame(
    bodies.map(({ cursor }) => cursor),
    [null, 'a', 'a'],
  );
});

t.test('an erasure begins again while it skips jobs, but its dry run does not', async (t) => {
  const responses = [{ changed: 2, skipped: 1, next_cursor: 'a' }, {}, { changed: 1 }];
  const erased = await setup(...responses).client.eraseJobs(filter);
  t.strictSame([erased.changed, erased.skipped], [3, 0]);
  const counted = await setup(...responses).client.eraseJobs(filter, { dryRun: true });
  t.strictSame([counted.changed, counted.skipped], [2, 1]);
});

t.test('an abort ends the loop before the next request', async (t) => {
  const { client, bodies } = setup({ next_cursor: 'a' }, {});
  const stop = new AbortController();
  await t.rejects(
    client.dismissJobs(filter, { signal: stop.signal, onProgress: () => stop.abort(new Error('enough')) }),
    /enough/,
  );
  t.equal(bodies.length, 1);
});

t.test('an undefined value or a misspelt option sends nothing', async (t) => {
  const { client, bodies } = setup({});
  await t.rejects(client.cancelJobs({ upstream: 'shops', partition_key: undefined } as never), /"partition_key"/);
  await t.rejects(client.cancelJobs({ metadata: { shop: 1, buyer: undefined } }), /"buyer"/);
  await t.rejects(client.cancelJobs(filter, { dry_run: true } as never), /dry_run/);
  t.strictSame(bodies, []);
});

t.test('the list takes metadata as an object or as text, with all digits', async (t) => {
  const text = '{"buyer":9007199254740993}';
  for (const metadata of [{ buyer: 9007199254740993n }, text]) {
    const { client, urls } = setup({ items: [] });
    await client.listJobs({ metadata }).next();
    t.equal(urls[0]!.searchParams.get('metadata'), text);
  }
});
