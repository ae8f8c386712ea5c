import t from 'tap';
import { PieceRedactor } from '../../../../../src/engine/decisions/credentials/redact-pieces.ts';
import { longEnough, redactBytes } from '../../../../../src/engine/decisions/credentials/redact-secrets.ts';

const secret = 'key/with+a%25&sign';
const secrets = longEnough([secret, 'plain-secret', 'id:plain-secret:more', 'schlüssel-ü']);

function inPieces(pieces: readonly Buffer[], isWhole = true): Buffer {
  const redactor = new PieceRedactor(secrets);
  return Buffer.concat([...pieces.map((piece) => redactor.add(Buffer.from(piece))), redactor.end(isWhole)]);
}

const echoes = {
  'as it is': Buffer.from(`<${secret}>`),
  'at the very end': Buffer.from('<plain-secret'),
  'twice in a row': Buffer.from('plain-secretplain-secret'), // cspell:ignore secretplain schlüssel Bsign Fwith Ba
  'within a longer secret': Buffer.from('<id:plain-secret:more>'),
  'in JSON': Buffer.from('"\\u006bey\\/with\\u002Ba%25\\u0026sign"'),
  'in a URL': Buffer.from('?k=key%2fwith%2Ba%2525%26sign&'),
  'in HTML': Buffer.from('<key&#x2F;with&#043;a%25&amp;sign>'),
  'in UTF-8': Buffer.from('<schlüssel-ü>'),
  'in Latin-1': Buffer.from('<schlüssel-ü>', 'latin1'),
  'in UTF-16LE': Buffer.from(`<${secret}>`, 'utf16le'),
  'in UTF-16BE': Buffer.from(`<${secret}>`, 'utf16le').swap16(),
};

for (const [name, echo] of Object.entries(echoes)) {
  t.test(`a secret ${name} is redacted wherever the pieces are cut`, async (t) => {
    const whole = Buffer.from(echo);
    redactBytes(whole, secrets);
    t.notSame(whole, echo);
    const cuts = [...echo.keys()].filter((at) => !inPieces([echo.subarray(0, at), echo.subarray(at)]).equals(whole));
    t.same(cuts, []);
    t.same(inPieces([...echo].map((byte) => Buffer.of(byte))), whole, 'byte by byte');
  });
}

t.test('only the possible start of a secret waits for the next piece', async (t) => {
  const redactor = new PieceRedactor(secrets);
  const add = (text: string) => redactor.add(Buffer.from(text)).toString();
  t.equal(add('data: plain-sec\n\n'), 'data: plain-sec\n\n');
  t.equal(add('count 1'), 'count 1');
  t.equal(add(', plain-sec'), ', ');
  t.equal(add('tor'), 'plain-sector');
});

t.test('the start of a secret is redacted at the end of a body only if the body breaks off', async (t) => {
  t.equal(inPieces([Buffer.from('a plain-sec')], false).toString(), 'a *********');
  t.equal(inPieces([Buffer.from('a plain-sec')], true).toString(), 'a plain-sec');
});
