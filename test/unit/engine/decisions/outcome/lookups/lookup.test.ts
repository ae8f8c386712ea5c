import t from 'tap';
import { decideLookup } from '../../../../../../src/engine/decisions/outcome/lookups/decide-lookup.ts';
import { findLookup, findRecord } from '../../../../../../src/engine/decisions/outcome/lookups/lookup.ts';
import { decideSettlement } from '../../../../../../src/engine/decisions/outcome/settle.ts';
import { claimedJob, upstream } from '../../../../../support/claimed-job.ts';
import { response } from '../../../../../support/packed-jobs.ts';
import { buildSearch } from '../../../../../support/questions.ts';

const sources = { readSecret: () => undefined, clock: { wallMs: () => 0 } };
const entry = { method: 'POST', path: '/shops/*/orders', key: '/ref', get: '/{1}?shop={1}&ref={key}' };
const withLookup = (fields = {}) => upstream({ idempotency_header: null, lookups: [{ ...entry, ...fields }] });
const order = (body, fields = {}) => claimedJob({ method: 'POST', path: '/shops/a&b/orders?x=1', body, ...fields });

t.test('a lookup applies to a job with a usable reference, which stays text in its path', async (t) => {
  const pathOf = (body, fields) => findLookup(order(body), withLookup(fields))?.path;
  t.equal(pathOf('{"ref":"{1}/ü&$&"}'), '/a&b?shop=a%26b&ref=%7B1%7D%2F%C3%BC%26%24%26');
  t.match(pathOf('{"ref":12345678901234567891}'), /=12345678901234567891$/);
  for (const ref of ['', '..', "o'clock", 'a"', 'a\\', '\ud800', null, true, {}, undefined])
    t.equal(pathOf(JSON.stringify({ ref })), undefined);
  const creates = { body: { '/id': { empty: true } } };
  t.ok(pathOf('{"ref":"a"}', creates));
  t.equal(pathOf('{"ref":"a","id":1}', creates), undefined);
  t.throws(() => withLookup({ get: '/orders' }), /must have \{key\}/);
  t.throws(() => withLookup({ get: '/{2}/{key}' }), /can have only/);
});

t.test('only the own record, an empty list or the 404 of a single record is evidence', async (t) => {
  for (const [list, status, body, verdict] of [
    ['/q/all', 200, { q: { all: [{ ref: 71 }, { ref: '7' }] } }, 'applied'],
    ['/q/all', 200, { q: { all: [{ ref: 7 }, { ref: 7 }] } }, 'several'],
    ['/q/all', 200, { q: { all: [{ ref: 71 }] } }, 'unclear'],
    ['/q/all', 200, { q: {} }, 'absent'],
    ['/q/all', 200, { q: { other: [] } }, 'unclear'],
    ['/all', 200, {}, 'unclear'],
    ['/all', 200, { all: null }, 'unclear'],
    ['/all', 404, { all: [] }, 'unclear'],
    ['', 200, ' [ ]\n', 'absent'],
    ['', 200, '<html>', 'unclear'],
    ['', 200, '', 'unclear'],
    [undefined, 200, { ref: 7 }, 'applied'],
    [undefined, 200, [], 'unclear'],
    [undefined, 404, {}, 'absent'],
  ]) {
    const lookup = findLookup(order('{"ref":7}'), withLookup({ list }));
    t.equal(findRecord(lookup, response(status, body).answer, status).verdict, verdict, JSON.stringify([list, body]));
  }
});

t.test('a lookup takes a parameter from the query of its job', async (t) => {
  const pathOf = (query, get = '/orders?org={query:org id}&ref={key}') =>
    findLookup(order('{"ref":7}', { path: `/shops/a/orders${query}` }), withLookup({ get }))?.path;
  t.equal(pathOf('?x=1&org+id=a%26b+c'), '/orders?org=a%26b%20c&ref=7');
  t.equal(pathOf('?org=a/b', '/{query:org}/{key}'), '/a%2Fb/7');
  for (const query of ['', '?x=1', '?org+id=1&org+id=2', '?org+id=%E4']) t.equal(pathOf(query), undefined, query);
  t.equal(pathOf('?org=', '/{query:org}/{key}'), undefined);
});

t.test('a 404 proves nothing if a value with a slash stands in the path', async (t) => {
  const verdictOf = (get) =>
    findRecord(findLookup(order('{"ref":"INV/2"}'), withLookup({ get })), response(404).answer, 404).verdict;
  t.same([verdictOf('/invoices/{key}'), verdictOf('/invoices?number={key}')], ['unclear', 'absent']);
});

t.test('an empty page proves an absence only if the search is complete', async (t) => {
  const lookup = findLookup(order('{"ref":7}'), withLookup({ list: '/items' }));
  const verdictOf = ([members, headers]) =>
    findRecord(lookup, response(200, { items: [], ...members }, headers).answer, 200).verdict;
  for (const page of [
    [{ nextPageToken: 'x' }],
    [{ '@odata.nextLink': 'https://api.example.test/x' }],
    [{ paging: { next: { after: '7' } } }],
    [{ meta: { pagination: { next_page: 2 } } }],
    [{ link: [{ relation: 'next', url: 'x' }] }],
    [{ LastEvaluatedKey: { id: { S: '1' } } }],
    [{ offset: 'itr1/rec2' }],
    [{ pageInfo: { hasNextPage: true } }],
    [{ done: false }],
    [{ _shards: { total: 5, successful: 4, failed: 1 }, has_more: false }],
    [{ unreachable: ['europe-west1'] }],
    [{}, { 'x-ms-continuation-nextpartitionkey': '1!4' }], // cspell:ignore nextpartitionkey
    [{ ok: false }],
    [{ error: 'index_not_found' }],
    [{ errors: [{ message: 'Not found' }, { message: 'Try again' }] }],
    [{ total_count: 0, incomplete_results: true }],
    [{}, { link: '<https://api.example.test/x>; rel="next"' }],
    [{}, { 'x-next-page': '2' }],
  ])
    t.equal(verdictOf(page), 'unclear', JSON.stringify(page));
  for (const page of [
    [{ next: null, nextPageToken: '', next_page: 0, offset: 0, links: { next: { href: null } } }],
    [{ _shards: { total: 5, successful: 5, skipped: 2, failed: 0 }, unreachable: [], errors: [] }],
    [{ success: false, message: 'No orders were found' }],
    [{ status: 'error', errors: [{ code: 'NOT_FOUND' }] }],
    [{ next_cursor: 'x', has_more: false }],
    [{ nextRecordsUrl: '/x', done: true }],
    [{ incomplete_results: false, next_invoice_number: 7 }],
    [{}, { link: '<https://api.example.test/next>; rel="first"', 'x-next-page': '' }],
  ])
    t.equal(verdictOf(page), 'absent', JSON.stringify(page));
});

t.test('a question has no header that describes a body or a condition', async (t) => {
  const headers = { 'if-none-match': '*', 'content-md5': 'x', 'x-http-method-override': 'PUT', 'x-shop': '1' };
  const request = buildSearch(order('{"ref":7}', { headers }), withLookup(), sources);
  t.same(
    Object.keys(headers).filter((name) => name in request.headers),
    ['x-shop'],
  );
});

function searchAfter(ageMs: number, members: object, headers = {}, rules: object[] = []) {
  const api = upstream({
    idempotency_header: null,
    rules,
    lookups: [{ ...entry, list: '/items', absent_after_s: 60 }],
  });
  const job = order('{"ref":7}', { asksFirst: true, lastCall: { ageMs } });
  const result = response(200, { items: [], ...members }, headers);
  const { verdict, isUncounted } = decideLookup(job, api, result, { random01: 0, nowWallMs: 0 });
  return isUncounted ? 'early' : verdict;
}

t.test('a search from a cache is as early as its Age says, and counts towards a hold', async (t) => {
  t.equal(searchAfter(70_000, {}, { age: '11' }), 'unclear');
  t.equal(searchAfter(70_000, {}, { age: '9' }), 'absent');
  t.equal(searchAfter(50_000, {}, { age: '11' }), 'early');
});

t.test('only a rule on the body declares the error of a search harmless', async (t) => {
  t.equal(searchAfter(70_000, { error: 'E7' }, {}, [{ status: 200, then: 'success' }]), 'unclear');
  t.equal(searchAfter(70_000, { error: 'E7' }, {}, [{ body: { '/error': 'E7' }, then: 'success' }]), 'absent');
});

t.test('a 503 is an unknown outcome only if a lookup can prove an absence', async (t) => {
  const after503 = (fields) =>
    decideSettlement(order('{"ref":7}'), withLookup(fields), response(503), { random01: 0, nowWallMs: 0 });
  t.hasStrict(after503({ absent_after_s: 60 }), { asksFirst: true, outcome: 'unknown', outcomeUnknown: true });
  t.hasStrict(after503({}), { asksFirst: true, outcome: 'error', outcomeUnknown: false });
});
