import t from 'tap';
import { isStoredError } from '../../../../../../src/engine/decisions/outcome/doubts/stored-error.ts';

t.test('X-Idempotency-Cached marks a stored error only if it is true', async (t) => {
  const isMarked = (value: string) =>
    isStoredError({ status: 500, headers: { 'x-idempotency-cached': value } } as never);
  t.same(['true', 'false'].map(isMarked), [true, false]);
});
