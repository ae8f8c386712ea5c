/** Which numbers lose digits as doubles, and how they enter the canonical form. Integer arithmetic is the judge. */
import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import t from 'tap';
import { canonicalJson, exactCanonicalJson } from '../../../../src/system/json/canonical-json.ts';
import { exactNumber, roundingOf } from '../../../../src/system/json/exact-number.ts';
import { JsonReader } from '../../../../src/system/json/json-reader.ts';
import { numberToken, writtenJson } from '../../../support/json-texts.ts';

/** The value of a token, times 10^2000. */
function scaled(token: string): bigint {
  const [, whole, fraction = '', exponent = '0'] = /^(-?\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(token)!;
  return BigInt(whole + fraction) * 10n ** BigInt(2_000 + Number(exponent) - fraction.length);
}

t.test('a number is rounded or unsafe only if its double has another value', async (t) => {
  const kinds = {
    none: ['10.10', '-0.0', '1E2', '9007199254740992', '0.1000000000000000000', '5e-324', '0e999'],
    rounded: ['1.123456789012345678', '9007199254740993.0', '1e-400', '3e-324'],
    unsafe: ['9007199254740993', '-1290384756102938477', '1e309', '1e99999999999999999999'],
  };
  for (const [kind, tokens] of Object.entries(kinds))
    for (const token of tokens) t.equal(roundingOf(token), kind, token);
});

t.test('property: the exact spelling has the value of the number, and is the usual one for a double', async () => {
  await fc.assert(
    fc.property(numberToken, (token) => {
      assert.equal(scaled(exactNumber(token)), scaled(token));
      const keeps = Number.isFinite(Number(token)) && scaled(String(Number(token))) === scaled(token);
      assert.equal(roundingOf(token) === 'none', keeps);
    }),
    { numRuns: 1_000 },
  );
  await fc.assert(
    fc.property(fc.double({ noNaN: true, noDefaultInfinity: true }), (value) => {
      assert.equal(exactNumber(value.toExponential()), String(value));
    }),
  );
});

t.test('property: a short text has the same canonical form as a long one, which is read token by token', async () => {
  const shortNumber = fc.stringMatching(/^-?(0|[1-9]\d{0,16})(\.0{0,9}\d{1,8})?$/, { size: 'medium' });
  await fc.assert(
    fc.property(
      fc.oneof(
        shortNumber,
        writtenJson.map(({ spaced }) => spaced),
      ),
      (text) => {
        assert.equal(exactCanonicalJson(text), exactCanonicalJson(text.padEnd(10_000)));
      },
    ),
    { numRuns: 3_000 },
  );
});

t.test('property: only white space is removed, and only lost digits change the canonical form', async () => {
  await fc.assert(
    fc.property(writtenJson, ({ compact, spaced }) => {
      const { text, rounding } = new JsonReader(spaced).written(JSON.parse(spaced));
      assert.equal(text, compact);
      if (rounding === 'none') assert.equal(exactCanonicalJson(spaced), canonicalJson(JSON.parse(spaced)));
    }),
    { numRuns: 1_000 },
  );
});

t.test('the canonical form sorts members and keeps lost digits', async (t) => {
  const text = '{"b":[1.1234567890123456780,10.10],"a":1290384756102938477}';
  t.equal(exactCanonicalJson(text), '{"a":1290384756102938477,"b":[1.123456789012345678,10.1]}');
});
