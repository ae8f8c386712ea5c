/** The field for `retry.for_s`. The service's default is 0, so each form for a new upstream proposes a day. */
import type { FieldLook } from './field.tsx';

export const proposedTrySeconds = 86_400;

export const tryForLook: FieldLook = {
  label: 'Keep trying a failing call for, in seconds',
  kind: 'number',
  hint: '86400 is a day. If this is empty, a call can fail within seconds while the API is down.',
};
