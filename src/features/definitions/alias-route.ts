/**
 * `GET /v1/upstreams/{name}/aliases`: `sluice run` asks it before it sends a known key to a second upstream, and `sluice sync`
 * before it trusts the ids of its state.
 */

import { createHash } from 'node:crypto';
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { readAccounts } from '../../engine/io/accounts/stored-accounts.ts';
import { readCredentialStates } from '../../engine/io/definitions/credential-states.ts';
import { listStored, type Stored } from '../../engine/io/definitions/stored-definitions.ts';
import { isSameAddress, normalAddress, type Upstream } from '../../engine/model/definitions/definitions.ts';
import { requireAllowedTenant } from '../../engine/model/definitions/tenants.ts';
import { type DefinitionDependencies, getDefinition } from './manage-definitions.ts';

const aliasesSchema = z
  .object({
    aliases: z.array(z.string()).describe('Their names'),
    address_digest: z.string().describe('Changes when the `base_url` changes'),
  })
  .describe('The aliases');

const pageSize = 1_000;

export function aliasRoute(app: FastifyInstance, deps: DefinitionDependencies): void {
  app.get(
    '/v1/upstreams/:name/aliases',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'getUpstreamAliases',
        summary: 'Read the aliases of an upstream',
        description: 'The other upstreams with the same `base_url`, headers and credentials.',
        tags: ['definitions'],
        params: z.object({ name: z.string().describe('Name of the upstream') }),
        querystring: z.strictObject({
          partition_key: z
            .string()
            .optional()
            .describe('For `address_digest`: an account, which may have its own `base_url`'),
        }),
        response: { 200: aliasesSchema },
        errors: ['tenant_not_allowed'],
      },
    },
    async ({ params, query, principal }) => {
      const upstream = await getDefinition(deps, 'upstreams', params.name);
      requireAllowedTenant(principal.tenant, { name: params.name, tenants: upstream.definition.tenants });
      return {
        aliases: await aliasesOf(deps, upstream),
        address_digest: await addressDigestOf(deps, upstream, principal.tenant, query.partition_key),
      };
    },
  );
}

/**
 * The names of the other upstreams with the same `base_url`, headers and credentials. They lead to the same account of the same API,
 * so a call to one of them has the effect of a call to the others.
 */
async function aliasesOf(deps: DefinitionDependencies, own: Stored<'upstreams'>): Promise<string[]> {
  const isAlike = ({ name, definition }: Stored<'upstreams'>) =>
    name !== own.name &&
    isSameAddress(definition.base_url, own.definition.base_url) &&
    headersOf(definition) === headersOf(own.definition);
  const names: string[] = [];
  for (let after: string | undefined = ''; after !== undefined;) {
    const page: Stored<'upstreams'>[] = await listStored(deps.database, 'upstreams', after, pageSize);
    names.push(...page.filter(isAlike).map(({ name }) => name));
    after = page[pageSize - 1]?.name;
  }
  const accountRefs = [own.name, ...names].map((upstream) => ({ upstream, partitionKey: '' }));
  // null: there are none. undefined: they cannot be opened, so they may equal any others.
  const [mine, ...others] = (await readCredentialStates(deps.database, accountRefs)).map(
    (state, at) => state && deps.vault?.open(state.sealed, accountRefs[at]!),
  );
  return names.filter((_, at) => mine === undefined || others[at] === undefined || others[at] === mine);
}

/** Of the address that a tenant's calls reach. State files of `sluice sync` keep it, so its form must never change. */
async function addressDigestOf(
  { database }: DefinitionDependencies,
  { name, definition }: Stored<'upstreams'>,
  tenant: string,
  partitionKey: string | undefined,
): Promise<string> {
  const [account] = partitionKey === undefined ? [] : await readAccounts(database, name, [partitionKey]);
  const own = account?.definition.tenant === tenant ? account.definition.base_url : undefined;
  return createHash('sha256')
    .update(normalAddress(own ?? definition.base_url))
    .digest('hex')
    .slice(0, 32);
}

function headersOf({ headers }: Upstream): string {
  const lines = Object.entries(headers).map(([name, value]) => `${name.toLowerCase()}:${value}`);
  return JSON.stringify(lines.sort());
}
