/** Which listed keys count as a row's key that the API has escaped for HTML. */
import t from 'tap';
import { indexEscaped } from '../../../../src/clients/sync/escaped-keys.ts';

// cspell:disable
t.test('named, decimal and hex references fit their characters', async (t) => {
  for (const [listed, key] of [
    ['Monitor 24&quot;', 'Monitor 24"'],
    ['&lt;b&gt; &AMP; O&apos;Neil', "<b> & O'Neil"],
    ['O&#039;Neil &#8211; &#X1F375;', "O'Neil – 🍵"],
    ['Tea &amp;amp; cake', 'Tea & cake'],
    ['Tea &amp;amp; cake', 'Tea &amp; cake'],
    ['&Eacute;t&eacute;', 'E\u0301té'],
    ['tea &amp; cake', 'Tea & Cake'],
    ['a&nbsp;b', 'a\u00a0b'],
    ['Stra&szlig;e &frac12;&hellip;', 'Straße ½…'],
    ['&laquo;Чай&raquo;', '«Чай»'],
  ] as const)
    t.equal(indexEscaped(['x&amp;y', listed])(key), listed, listed);
});

t.test('other keys do not fit', async (t) => {
  for (const [listed, key] of [
    ['Monitor 24&quot;', 'Monitor 24'],
    ['Monitor 24&quot;', "Monitor 24'"],
    ['M&uuml;ller', 'Möller'],
    ['Mug&trade;', 'Mugs'],
    ['&laquo;Чай&raquo;', '«Сок»'],
    ['&#99999999999;', 'a'],
    ['MUG', 'mug'],
  ] as const)
    t.equal(indexEscaped([listed])(key), undefined, `${listed} and ${key}`);
});
