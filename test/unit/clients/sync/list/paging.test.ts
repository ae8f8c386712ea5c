/** The path of each page of a list, for each kind of paging. */
import t from 'tap';
import { parseExactly } from '../../../../../src/clients/sync/list/exact-json.ts';
import { nextPath, parsePaging } from '../../../../../src/clients/sync/list/paging.ts';

/** The path after two pages with 150 records. */
function after(list: string, next: string | undefined, { body = '{}', ...page }: Record<string, unknown> = {}) {
  const at = { pages: 2, records: 150, isEmpty: false, lastId: '77', link: undefined, ...page };
  return nextPath(parsePaging(list, next), { ...at, body: parseExactly(body as string) });
}

for (const [list, first, third] of [
  ['/p?page={page}&n=100', '/p?page=1&n=100', '/p?page=3&n=100'],
  ['/p?page={page-1}', '/p?page=0', '/p?page=2'],
  ['/p/page/{page}', '/p/page/1', '/p/page/3'],
  ['/p?skip={offset}', '/p?skip=0', '/p?skip=150'],
  ['/p?start={offset+1}', '/p?start=1', '/p?start=151'],
  ['/p?after={last_id}&n=100', '/p?n=100', '/p?after=77&n=100'],
  ['/p?after={last_id}', '/p', '/p?after=77'],
]) {
  t.test(`${list} begins at ${first}, and ends with an empty page`, async (t) => {
    t.equal(parsePaging(list, undefined).firstPath, first);
    t.equal(after(list, undefined), third);
    t.equal(after(list, undefined, { isEmpty: true }), undefined);
  });
}

t.test('--next link follows only the relation next', async (t) => {
  for (const [link, path] of [
    ['<https://shop.example/p?page=3>; rel="next"', '/p?page=3'],
    ['</p?page=1>; rel="prev", </p?page=3>; rel="next", </p?page=9>; rel="last"', '/p?page=3'],
    ['</p?page=3>; rel=next', '/p?page=3'],
    ['</p?page=3>; title="a, b"; REL="last Next"', '/p?page=3'],
    ['</p?fields=id,sku&page=3>; rel="next"', '/p?fields=id,sku&page=3'],
    ['</p?page=1>; rel="prev"; title="next"', undefined],
    ['</p?page=3>; rel="next-archive"', undefined],
    [undefined, undefined],
  ])
    t.equal(after('/p?n=100', 'link', { link }), path, link);
});

t.test('--next POINTER follows the URL at this member, also after an empty page', async (t) => {
  const body = '{"links":{"next":"https://shop.example/p?n=100&page=3"}}';
  t.equal(after('/p?n=100', '/links/next', { body }), '/p?n=100&page=3');
  t.equal(after('/p?n=100', '/links/next', { body, isEmpty: true }), '/p?n=100&page=3');
  for (const body of ['{"next":null}', '{"next":""}', '{}']) t.equal(after('/p', '/next', { body }), undefined, body);
});

t.test('only the query of a next URL counts', async (t) => {
  for (const url of ['https://other.example/admin?page=3', '//other.example/p?page=3', '../users?page=3#top']) {
    t.equal(after('/p?n=100', 'link', { link: `<${url}>; rel="next"` }), '/p?page=3', url);
    t.equal(after('/p?n=100', '/next', { body: JSON.stringify({ next: url }) }), '/p?page=3', url);
  }
});

t.test('a next page without a query, or an object in its place, needs other options', async (t) => {
  for (const body of ['{"next":"/p/page/3"}', '{"next":"abc"}', '{"next":{"href":"/p?page=3"}}'])
    t.throws(() => after('/p', '/next', { body }), { exitCode: 2 }, body);
});

t.test('{cursor} is left out at first, and then has the whole value at --next', async (t) => {
  const list = '/p?n=100&cursor={cursor}&all=1';
  t.equal(parsePaging(list, '/meta/next').firstPath, '/p?n=100&all=1');
  for (const [json, path] of [
    ['"abc"', '/p?n=100&cursor=abc&all=1'],
    ['"a+b&c=/"', '/p?n=100&cursor=a%2Bb%26c%3D%2F&all=1'],
    ['9007199254740993', '/p?n=100&cursor=9007199254740993&all=1'],
    ['null', undefined],
    ['""', undefined],
  ])
    t.equal(after(list, '/meta/next', { body: `{"meta":{"next":${json}}}` }), path, json);
});

t.test('--next none reads one page, whatever that says', async (t) => {
  t.equal(after('/p', 'none', { link: '</p?page=2>; rel="next"' }), undefined);
});

t.test('a paging that cannot work is refused', async (t) => {
  for (const [list, next] of [
    ['/p?cursor={cursor}', undefined],
    ['/p?cursor={cursor}', 'link'],
    ['/p?page={page}&skip={offset}', undefined],
    ['/p?sku={sku}', 'link'],
    ['/p/{last_id}', undefined],
  ])
    t.throws(() => parsePaging(list, next), /--list|--next/, list);
});
