/** For which requests the response to a stream waits. */
import t from 'tap';
import { waitsForRequest } from '../../../../../src/features/submit/ndjson/response-wait.ts';

const prefer = 'respond-after-request';

t.test('a length, a header of a proxy or the preference makes the response wait', async (t) => {
  const names = ['content-length', 'via', 'forwarded', 'x-real-ip', 'x-forwarded-for', 'x-forwarded-proto'];
  const spellings = [prefer, 'Respond-After-REQUEST', `wait=5, ${prefer} ,a`, `${prefer}; a=1`, `a="\\",", ${prefer}`];
  for (const headers of [...names.map((name) => ({ [name]: '' })), ...spellings.map((prefer) => ({ prefer }))]) {
    t.equal(waitsForRequest(headers), true, JSON.stringify(headers));
  }
});

t.test('similar headers and other preferences do not', async (t) => {
  const similar = { 'x-forwarded': 'a', 'x-via': 'a', 'forwarded-for': 'a' };
  const others = ['', 'respond-async', `${prefer}s`, `a=${prefer}`, `a; ${prefer}`, `a="b, ${prefer}, c"`];
  for (const headers of [{}, similar, ...others.map((prefer) => ({ prefer }))]) {
    t.equal(waitsForRequest(headers), false, JSON.stringify(headers));
  }
});
