/**
 * Credentials that go into the body of each call, as in `{"api_key": "abc"}` or `api_key=abc`. A request without a body
 * gets no fields, so the type also has headers, such as the cookie of a login, which every request gets.
 */
import { z } from 'zod';
import { unfitBodyCode } from '../../../model/jobs/outcome.ts';
import { credentialType, filled, headerName } from '../credential-type.ts';
import { fieldForms, valueForms } from '../secret-forms.ts';
import { setFields } from '../set-fields.ts';

/** Each value is searched for in each response. */
const maxMembers = 20;

const members = z
  .record(headerName, filled)
  .refine((given) => Object.keys(given).length <= maxMembers, `must have at most ${maxMembers} members`);

export const body = credentialType({
  schema: z.strictObject({
    type: z.literal('body').describe('Members of a JSON object or fields of a form, with fixed values'),
    fields: members
      .refine((given) => Object.keys(given).length > 0, 'must have a member, as in {"api_key": "…"}')
      .describe('Set at the top of each body. The values are not encoded'),
    headers: members
      .refine((given) => !Object.keys(given).some((name) => /^content-/i.test(name)), 'must have no Content-* header')
      .optional()
      .describe('Sent with every request, also without a body. Required beside `lookups` or a `follow` rule'),
  }),
  headers: ({ headers }) => Object.keys(headers ?? {}),
  trimmed: ['headers'],
  check: ({ headers }, checks) => ({
    headers: Object.entries(headers ?? {})
      .map(([name, value]) => checks.headerName(name) ?? checks.headerValue(value))
      .find((problem) => problem !== undefined),
  }),
  apply({ fields, headers = {} }, call) {
    const sent = call.body === null ? null : setFields(call.body, call.headers, fields);
    if (sent && 'unfit' in sent) return { kind: 'not_sent', code: unfitBodyCode, error: `the body ${sent.unfit}` };
    return {
      body: sent?.body,
      headers: Object.fromEntries(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value])),
      secrets: [...fieldForms(Object.entries(fields)), ...Object.values(headers).flatMap(valueForms)],
    };
  },
});
