/** `Sluice-Tenant`: an operator's key acts for another tenant. The key keeps its id and its scopes. */
import type { IncomingHttpHeaders } from 'node:http';
import { z } from 'zod';
import { definitionName } from '../engine/model/definitions/field-forms.ts';
import type { Principal } from '../system/access.ts';
import { ProblemError } from '../system/errors.ts';
import { checkShape, issuesInWords } from '../system/json/schema-issues.ts';

export const tenantHeader = 'sluice-tenant';

export const tenantHeaderSchema = z.object({
  [tenantHeader]: definitionName
    .optional()
    .describe("The tenant to act for. Default: the key's own. Another tenant needs the scope `admin`"),
});

/** For an operator's list that spans all tenants. The header does not narrow such a list. */
export const tenantParameter = {
  tenant: definitionName
    .optional()
    .describe('Only the entries of this tenant. Default: all, whatever `Sluice-Tenant` says'),
};

/** The tenant that the request asks for; the caller checks whether it may. Throws ProblemError `invalid_request`. */
export function requestedTenant(headers: IncomingHttpHeaders, owner: Principal): string {
  if (headers[tenantHeader] === undefined) return owner.tenant;
  const { value, issues: errors = [] } = checkShape(tenantHeaderSchema, headers, '/headers');
  if (value !== undefined) return value[tenantHeader]!;
  throw new ProblemError('invalid_request', `the headers: ${issuesInWords(errors)}`, { errors });
}
