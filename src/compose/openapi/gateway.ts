/** The operations of the gateway. Its one route takes every method and any bytes, so no schema of the route describes them. */
import { optionHeaders } from '../../features/gateway/call-options.ts';
import { problemResponses } from '../../http/openapi/problem-responses.ts';
import { problemMediaType } from '../../http/problem-details.ts';
import type { ProblemCode } from '../../system/errors.ts';

const description =
  'Makes one call while the caller waits, under the limits and with the credentials of the upstream. The upstream needs ' +
  '`"gateway": true`. The query, the headers and the body (up to 32 MiB by default) are passed on, and so is the response, whatever its ' +
  "status. Other methods work too, except CONNECT and TRACE. Only Sluice's own responses have the header `Sluice-Error`.\n\n" +
  'The key may also be in `x-api-key`, `api-key`, `x-goog-api-key`, either part of Basic, or where the upstream sends ' +
  'its own credentials. It never reaches the API.\n\n' +
  'Scope: `submit`.';

const errors: readonly ProblemCode[] = [
  'invalid_request',
  'unauthorized',
  'forbidden',
  'tenant_not_allowed',
  'not_found',
  'request_timeout',
  'payload_too_large',
  'unknown_account',
  'cost_exceeds_limit',
  'wait_exceeded',
  'not_sent',
  'response_lost',
  'response_timeout',
  'upstream_unavailable',
  'role_missing',
  'overloaded',
  'database_unavailable',
  'shutting_down',
];

const text = { type: 'string' };
const anyBytes = { '*/*': { schema: { type: 'string', format: 'binary' } } };
const passedOn = { description: 'The response of the upstream', content: anyBytes };
/** The upstream may use each status that Sluice uses, with any body, and even with problem details of its own. */
const anyError = {
  [problemMediaType]: { schema: { anyOf: [{ $ref: '#/components/schemas/Problem' }, { type: 'object' }] } },
  '*/*': { schema: {} },
};
const parameters = [
  { name: 'upstream', in: 'path', required: true, description: 'Name of the upstream', schema: text },
  {
    name: 'path',
    in: 'path',
    required: true,
    description: 'Appended to `base_url`; it may have slashes',
    schema: text,
  },
  ...Object.entries(optionHeaders.shape).map(([name, { description }]) => ({
    name,
    in: 'header',
    required: false,
    description,
    schema: text,
  })),
];

export const gatewayPaths = {
  '/gateway/{upstream}/{path}': Object.fromEntries(
    ['Get', 'Post', 'Put', 'Patch', 'Delete'].map((method) => [method.toLowerCase(), operation(method)]),
  ),
};

function operation(method: string): object {
  return {
    operationId: `live${method}`,
    summary: `Make a live ${method.toUpperCase()} call`,
    description,
    tags: ['live calls'],
    security: [{ key: [] }],
    parameters,
    ...(method.startsWith('P') && { requestBody: { required: false, content: anyBytes } }),
    responses: {
      // Generated clients take `default` for an error, so the usual successes are listed.
      200: passedOn,
      201: passedOn,
      202: passedOn,
      204: { description: passedOn.description },
      ...problemResponses(errors, 'Any other response of the upstream, or another error of Sluice', anyError),
    },
  };
}
