/** The accounts of an upstream: list, read, put, patch, delete. Bodies are checked by the use case, whose errors have codes of their own. */
import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import type { StoredAccount } from '../../engine/accounts/stored-accounts.ts';
import type { AccountRef } from '../../engine/credentials/vault.ts';
import { addJsonParser } from '../../http/json-parser.ts';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { validatorButForBody } from '../../http/request-validation.ts';
import type { DefinitionDependencies } from '../definitions/change-definitions.ts';
import { mergePatchType } from '../definitions/merge-patch.ts';
import { withoutReadOnly } from '../definitions/read-only-members.ts';
import { added } from '../definitions/schemas.ts';
import { showCredentials } from '../definitions/shown-credentials.ts';
import { deleteAccount, getAccount, pageOfAccounts, patchAccount, putAccount } from './manage-accounts.ts';
import {
  accountListParameters,
  accountParameters,
  listedAccountSchema,
  patchAccountSchema,
  putAccountSchema,
  storedAccountSchema,
  upstreamParameter,
} from './schemas.ts';
import { pageByTrouble, type TroubleCursor } from './troubled-accounts.ts';

const path = '/admin/upstreams/:name/accounts';
const config = { scope: 'admin' } as const;
const tags = ['definitions'];
const readOnly = new Set([...Object.keys(added), 'trouble']);

export function adminAccountRoutes(app: FastifyInstance, deps: DefinitionDependencies): void {
  const typed = app.withTypeProvider<ZodTypeProvider>();

  typed.get(
    path,
    {
      config,
      schema: {
        operationId: 'listAccounts',
        summary: 'List the accounts of an upstream',
        description: 'By partition key. To find the customers who must give consent again, set `trouble=refused`.',
        tags,
        params: upstreamParameter,
        querystring: z.strictObject({ ...listParameters, ...accountListParameters }),
        response: { 200: listOf(listedAccountSchema).describe('The accounts') },
      },
    },
    async (request) => {
      const { name } = request.params;
      const { trouble, order, limit } = request.query;
      if (trouble !== undefined || order === 'troubled_first') {
        const cursor = await request.openCursor(z.tuple([z.literal(name), z.tuple([z.string(), z.boolean()])]));
        const after: TroubleCursor = cursor?.[1] ?? ['', true];
        const { items, next } = await pageByTrouble(deps, name, { trouble, after, limit });
        return {
          items: (await show(deps, items)).map((item, at) => ({ ...item, trouble: items[at]!.trouble })),
          next_cursor: await request.sealCursor(next && [name, next]),
        };
      }
      const [, after = ''] = (await request.openCursor(z.tuple([z.literal(name), z.string()]))) ?? [];
      const { items, next } = await pageOfAccounts(deps, name, { after, limit });
      return {
        items: await show(deps, items),
        next_cursor: await request.sealCursor(next === null ? null : [name, next]),
      };
    },
  );

  typed.get(
    `${path}/:partition_key`,
    {
      config,
      schema: {
        operationId: 'getAccount',
        summary: 'Read an account',
        tags,
        params: accountParameters,
        response: { 200: storedAccountSchema.describe('The stored account') },
      },
    },
    async ({ params }) => (await show(deps, [await getAccount(deps, accountRefOf(params))]))[0]!,
  );

  typed.put(
    `${path}/:partition_key`,
    {
      config,
      validatorCompiler: validatorButForBody,
      schema: {
        operationId: 'putAccount',
        summary: 'Create or replace an account',
        description:
          'Once this request returns, every replica admits calls with the new account, and its stopped lanes try again. You may send back the response of a GET; that keeps the credentials. A field that you omit gets its default, so use PATCH to change single fields.',
        tags,
        params: accountParameters,
        body: putAccountSchema,
        errors: ['invalid_definition'],
        response: { 200: storedAccountSchema.describe('Replaced'), 201: storedAccountSchema.describe('Created') },
      },
    },
    async ({ params, body }, reply) => {
      const { created, stored } = await putAccount(deps, accountRefOf(params), writableOf(body, params));
      return reply.code(created ? 201 : 200).send((await show(deps, [stored]))[0]!);
    },
  );

  // A scope of its own, so that no other route takes a merge patch for a whole body.
  app.register(async (scope) => {
    addJsonParser(scope, mergePatchType);
    const media = { schema: patchAccountSchema };
    scope.withTypeProvider<ZodTypeProvider>().patch(
      `${path}/:partition_key`,
      {
        config,
        validatorCompiler: validatorButForBody,
        schema: {
          operationId: 'patchAccount',
          summary: 'Change single fields of an account',
          description:
            'A JSON merge patch (RFC 7396), also of the stored credentials. It has the checks and the effects of a PUT of the result.',
          tags,
          params: accountParameters,
          body: { content: { [mergePatchType]: media, 'application/json': media } },
          errors: ['invalid_definition'],
          response: { 200: storedAccountSchema.describe('Changed') },
        },
      },
      async ({ params, body }) =>
        (await show(deps, [await patchAccount(deps, accountRefOf(params), writableOf(body, params))]))[0]!,
    );
  });

  typed.delete(
    `${path}/:partition_key`,
    {
      config,
      schema: {
        operationId: 'deleteAccount',
        summary: 'Delete an account',
        description: 'Also deletes its credentials and tokens. 409 `in_use` while unfinished jobs depend on it.',
        tags,
        params: accountParameters,
        errors: ['in_use'],
        response: { 204: z.null().describe('Deleted') },
      },
    },
    async ({ params }, reply) => {
      await deleteAccount(deps, accountRefOf(params));
      return reply.code(204).send(null);
    },
  );
}

function accountRefOf({ name, partition_key }: z.output<typeof accountParameters>): AccountRef {
  return { upstream: name, partitionKey: partition_key };
}

function writableOf(body: unknown, { name, partition_key }: z.output<typeof accountParameters>): unknown {
  return withoutReadOnly(body, { upstream: name, partition_key }, readOnly);
}

async function show(
  { database }: DefinitionDependencies,
  accounts: readonly StoredAccount[],
): Promise<z.output<typeof storedAccountSchema>[]> {
  const credentials = await showCredentials(database, accounts);
  return accounts.map(({ upstream, partitionKey, definition, revision, updatedAt }, at) => ({
    upstream,
    partition_key: partitionKey,
    ...definition,
    credentials: credentials[at]!,
    revision,
    updated_at: updatedAt.toISOString(),
  }));
}
