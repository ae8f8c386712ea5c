/** Which stored errors need a person. */
import t from 'tap';
import { lastingFailure } from '../../../../../src/engine/model/jobs/connection-failure.ts';

t.test('a missing secret or key is known by its code, or by the sentence of an earlier release', async (t) => {
  for (const error of ['any words (missing_secret)', 'the environment variable X is not set in this process'])
    t.equal(lastingFailure(error)?.cause, 'a worker lacks a secret');
  for (const error of ['any words (missing_encryption_key)', 'the stored credentials cannot be decrypted: no key'])
    t.equal(lastingFailure(error)?.cause, 'a worker cannot read the credentials');
  t.equal(lastingFailure('any words'), undefined);
});
