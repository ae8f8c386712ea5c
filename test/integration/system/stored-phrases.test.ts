/** Released versions write and read these words. If a test here fails, restore the words in the source. */
import t from 'tap';
import { fn } from '../../../src/db/functions.ts';
import {
  isAboutRedirect,
  redirectError,
  unknownRedirectMessage,
} from '../../../src/engine/decisions/outcome/redirect.ts';
import { storedPhrases } from '../../../src/system/stored-phrases.ts';
import { useIntake } from '../../support/intake.ts';

t.test('the phrases are the released ones', async (t) => {
  t.strictSame(
    { ...storedPhrases, stopRule: storedPhrases.stopRule(2) },
    {
      timeout: 'not finished within',
      slowUpload: ': the upload of the body did not finish',
      silentResolver: 'the resolver has not answered',
      unsendableValue: 'has a value with characters that no header can hold',
      pollStatus: 'the poll was answered',
      stopRule: ', which rule 2 reads as "stop"',
      replay: 'the API has replayed a stored error',
    },
  );
});

t.test('a refused try is known by its stored error, until a resume', async (t) => {
  const { database } = await useIntake(t);
  const refused = 'the poll was answered 403, which rule 2 reads as "stop": upgrade';
  for (const [error, is_refusal] of [
    [refused, true],
    [`${refused} (before a resume or a change of the definition)`, false],
    ['the poll was answered 403', false],
  ] as const) {
    t.same(
      await database.query(`select ${fn}.is_refusal('unclear', 403::smallint, $1)`, [error]),
      [{ is_refusal }],
      error,
    );
  }
});

t.test('the error of a redirect is known by its start', async (t) => {
  const head = { status: 303, headers: { location: '/a' } };
  for (const [error, start] of [
    [redirectError(head)!, 'answered 303 with Location '],
    [unknownRedirectMessage(head), 'Redirected '],
    [unknownRedirectMessage({ ...head, headers: {} }), 'Redirected,'],
  ] as const) {
    t.ok(error.startsWith(start) && isAboutRedirect(error), error);
  }
});
