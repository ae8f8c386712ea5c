/** The files of the dashboard, as a browser gets them. What the page does is in test/system/browser. */
import { posix } from 'node:path';
import { gunzipSync } from 'node:zlib';
import t from 'tap';
import { createTestApp, unreachableDatabase } from '../../../support/app.ts';
import { strictly } from '../../../support/patterns.ts';

/** For the page and its first data; the data is a few kilobytes. */
const maxBytes = 55_000;

t.test('the page and its assets are open, small, and may run nothing but their own script', async (t) => {
  const { app } = await createTestApp(t, unreachableDatabase(t), { adminKey: 'secret' });
  const get = (url: string, headers = {}) => app.inject({ url, headers: { 'accept-encoding': 'gzip', ...headers } });
  const page = await get('/');
  const html = gunzipSync(page.rawPayload).toString();
  t.match(html, /<html data-needs-key /);
  t.notMatch(html, /<script>|<style|style=|\son\w+=/);
  const assets = [...html.matchAll(/(?:src|href)="([^"]+)"/g)].map((match) => `/${match[1]}`);
  t.same(assets.sort(), ['/assets/dashboard.js', '/assets/icon.svg', '/assets/style.css']);

  let bytes = 0;
  const firstView = new Set(['/', ...assets]);
  for (const url of firstView) {
    const file = await get(url);
    const text = gunzipSync(file.rawPayload).toString();
    // `import()` has a parenthesis, and loads later.
    for (const [, part] of text.matchAll(/\b(?:from|import)\s*"(\.[^"]+)"/g)) {
      firstView.add(posix.join(posix.dirname(url), part!));
    }
    t.notMatch(text, 'Say which, for example', `${url} has no table reader`);
    bytes += file.rawPayload.length;
    t.match(
      file,
      strictly({
        statusCode: 200,
        headers: {
          'cache-control': 'no-cache',
          'content-encoding': 'gzip',
          'content-security-policy':
            "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
          'x-content-type-options': 'nosniff',
        },
      }),
    );
    t.equal((await get(url, { 'if-none-match': file.headers.etag })).statusCode, 304);
    t.same((await get(url, { 'accept-encoding': 'identity' })).rawPayload, gunzipSync(file.rawPayload));
  }
  t.ok(bytes < maxBytes, `${bytes} bytes`);
  t.comment(`the page takes ${bytes} bytes with gzip`);
});

t.test('the table reader is a part with the same policy, and no other file is a part', async (t) => {
  const { app } = await createTestApp(t, unreachableDatabase(t), { adminKey: 'secret' });
  const policy = (await app.inject({ url: '/' })).headers['content-security-policy'];
  t.match(
    await app.inject({ url: '/assets/parts/table-worker.js' }),
    strictly({
      statusCode: 200,
      headers: { 'content-security-policy': policy },
    }),
  );
  for (const name of ['none.js', encodeURIComponent('../dashboard.js')]) {
    t.equal((await app.inject({ url: `/assets/parts/${name}` })).statusCode, 404, name);
  }
});

t.test('without a key the page asks for none', async (t) => {
  const { app } = await createTestApp(t, unreachableDatabase(t));
  t.notMatch((await app.inject({ url: '/' })).body, 'data-needs-key');
});
