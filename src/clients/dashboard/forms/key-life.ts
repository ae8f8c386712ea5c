/** The field for `key_ttl_s`. It proposes no value, because none is safe for every API. */
import type { FieldLook } from './field.tsx';

export const keyLifeLook: FieldLook = {
  label: 'The API remembers a key for, in seconds',
  kind: 'number',
  hint: 'Sluice repeats a POST only within this time. If the documentation of the API names none, write 300.',
};
