/** The members in which an API explains an error, for failures and suspect successes alike. */
import { names } from './suspect-forms.ts';

/** The best first. */
export const messageNames = [
  'message|msg|err(?:or)?_(?:message|msg|text)s?|fault_string',
  '(?:error_)?(?:description|desc|details?|reason)|(?:status|result|response|ret|return)_(?:message|msg|text|description)|reject_reason',
  'errors?|err|title|info|note|information|explanation|error_summary',
].map(names);
