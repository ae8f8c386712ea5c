/**
 * The accounts of an upstream, for operators and for applications: list, read, put, patch, delete.
 * Bodies are checked by the use case, whose errors have codes of their own.
 */

import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountRef } from '../../engine/decisions/credentials/vault.ts';
import type { StoredAccount } from '../../engine/io/accounts/stored-accounts.ts';
import { addJsonParser } from '../../http/json-parser.ts';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { validatorButForBody } from '../../http/request-validation.ts';
import { tenantParameter } from '../../http/tenant-header.ts';
import type { ProblemCode } from '../../system/errors.ts';
import type { DefinitionDependencies } from '../definitions/change-definitions.ts';
import { warnOfRisks } from '../definitions/change-definitions.ts';
import { mergePatchType } from '../definitions/merge-patch.ts';
import { withoutReadOnly } from '../definitions/read-only-members.ts';
import { added, withWarnings } from '../definitions/schemas.ts';
import { showCredentials } from '../definitions/shown-credentials.ts';
import {
  deleteAccount,
  getAccount,
  type Owner,
  pageOfAccounts,
  pageOfTroubled,
  patchAccount,
  putAccount,
} from './manage-accounts.ts';
import {
  accountListParameters,
  accountParameters,
  listedAccountSchema,
  patchAccountSchema,
  putAccountSchema,
  storedAccountSchema,
  upstreamParameter,
} from './schemas.ts';
import type { TroubleCursor } from './troubled-accounts.ts';

interface Audience {
  readonly path: string;
  readonly config: { readonly scope: 'admin' | 'accounts' };
  readonly tags: string[];
  /** In the ids of operations. */
  readonly noun: string;
  /** Ends each summary. */
  readonly whose: string;
  /** Of every route. */
  readonly errors: ProblemCode[];
  readonly writeErrors: ProblemCode[];
  ownerOf(request: FastifyRequest): Owner;
}

const operators: Audience = {
  path: '/admin/upstreams/:name/accounts',
  config: { scope: 'admin' },
  tags: ['definitions'],
  noun: 'Account',
  whose: '',
  errors: [],
  writeErrors: ['invalid_definition'],
  ownerOf: () => undefined,
};

const applications: Audience = {
  path: '/v1/upstreams/:name/accounts',
  config: { scope: 'accounts' },
  tags: ['accounts'],
  noun: 'OwnAccount',
  whose: ', for your tenant',
  errors: ['tenant_not_allowed'],
  writeErrors: ['invalid_definition', 'conflict'],
  ownerOf: ({ principal }) => principal.tenant,
};

const applicationQuery = z.strictObject({ ...listParameters, ...accountListParameters });
const operatorQuery = applicationQuery.extend(tenantParameter);

const readOnly = new Set([...Object.keys(added), 'trouble', 'written_by', 'warnings']);

export async function accountsPlugin(app: FastifyInstance, deps: DefinitionDependencies): Promise<void> {
  for (const audience of [operators, applications]) addRoutes(app, deps, audience);
}

function addRoutes(app: FastifyInstance, deps: DefinitionDependencies, audience: Audience): void {
  const { path, config, tags, noun, whose, errors, writeErrors, ownerOf } = audience;
  const show = (accounts: readonly StoredAccount[]) => showAccounts(deps, accounts, audience);
  const showPut = async (stored: StoredAccount) => {
    const warnings = warnOfRisks(deps, 'accounts', stored.definition, { upstream: stored.upstream });
    return withWarnings((await show([stored]))[0]!, warnings);
  };
  app.get(
    path,
    {
      config,
      schema: {
        operationId: `list${noun}s`,
        summary: `List the accounts of an upstream${whose}`,
        description: 'By partition key. To find the customers who must give consent again, set `trouble=refused`.',
        tags,
        params: upstreamParameter,
        querystring: audience === operators ? operatorQuery : applicationQuery,
        errors,
        response: { 200: listOf(listedAccountSchema).describe('The accounts') },
      },
    },
    async (request) => {
      const { name } = request.params;
      const { trouble, order, limit, tenant }: z.output<typeof operatorQuery> = request.query;
      if (trouble !== undefined || order === 'troubled_first') {
        const cursor = await request.openCursor(z.tuple([z.literal(name), z.tuple([z.string(), z.boolean()])]));
        const after: TroubleCursor = cursor?.[1] ?? ['', true];
        const { items, next } = await pageOfTroubled(deps, name, { trouble, after, limit, tenant }, ownerOf(request));
        return {
          items: (await show(items)).map((item, at) => ({ ...item, trouble: items[at]!.trouble })),
          next_cursor: await request.sealCursor(next && [name, next]),
        };
      }
      const [, after = ''] = (await request.openCursor(z.tuple([z.literal(name), z.string()]))) ?? [];
      const { items, next } = await pageOfAccounts(deps, name, { after, limit, tenant }, ownerOf(request));
      return {
        items: await show(items),
        next_cursor: await request.sealCursor(next === null ? null : [name, next]),
      };
    },
  );

  app.get(
    `${path}/:partition_key`,
    {
      config,
      schema: {
        operationId: `get${noun}`,
        summary: `Read an account${whose}`,
        tags,
        params: accountParameters,
        errors,
        response: { 200: storedAccountSchema.describe('The stored account') },
      },
    },
    async (request) => (await show([await getAccount(deps, accountRefOf(request.params), ownerOf(request))]))[0]!,
  );

  app.put(
    `${path}/:partition_key`,
    {
      config,
      validatorCompiler: validatorButForBody,
      schema: {
        operationId: `put${noun}`,
        summary: `Create or replace an account${whose}`,
        description:
          'Once this request returns, every replica admits calls with the new account, and its stopped lanes try again. You may send back the response of a GET; that keeps the credentials, unless an application changes `base_url` or replaces the account of an operator. A field that you omit gets its default, so use PATCH to change single fields.',
        tags,
        params: accountParameters,
        body: putAccountSchema,
        errors: [...errors, ...writeErrors],
        response: { 200: storedAccountSchema.describe('Replaced'), 201: storedAccountSchema.describe('Created') },
      },
    },
    async (request, reply) => {
      const { params, body } = request;
      const { created, stored } = await putAccount(
        deps,
        accountRefOf(params),
        writableOf(body, params),
        ownerOf(request),
      );
      return reply.code(created ? 201 : 200).send(await showPut(stored));
    },
  );

  // A scope of its own, so that no other route takes a merge patch for a whole body.
  app.register(async (scope: FastifyInstance) => {
    addJsonParser(scope, mergePatchType);
    const media = { schema: patchAccountSchema };
    scope.patch(
      `${path}/:partition_key`,
      {
        config,
        validatorCompiler: validatorButForBody,
        schema: {
          operationId: `patch${noun}`,
          summary: `Change single fields of an account${whose}`,
          description:
            'A JSON merge patch (RFC 7396), also of the stored credentials. It has the checks and the effects of a PUT of the result.',
          tags,
          params: accountParameters,
          body: { content: { [mergePatchType]: media, 'application/json': media } },
          errors: [...errors, ...writeErrors],
          response: { 200: storedAccountSchema.describe('Changed') },
        },
      },
      async (request) => {
        const { params, body } = request;
        const stored = await patchAccount(deps, accountRefOf(params), writableOf(body, params), ownerOf(request));
        return showPut(stored);
      },
    );
  });

  app.delete(
    `${path}/:partition_key`,
    {
      config,
      schema: {
        operationId: `delete${noun}`,
        summary: `Delete an account${whose}`,
        description: 'Also deletes its credentials and tokens. 409 `in_use` while unfinished jobs depend on it.',
        tags,
        params: accountParameters,
        errors: [...errors, 'in_use'],
        response: { 204: z.null().describe('Deleted') },
      },
    },
    async (request, reply) => {
      await deleteAccount(deps, accountRefOf(request.params), ownerOf(request));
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

async function showAccounts(
  { database }: DefinitionDependencies,
  accounts: readonly StoredAccount[],
  audience: Audience,
): Promise<z.output<typeof storedAccountSchema>[]> {
  const credentials = await showCredentials(database, accounts);
  return accounts.map(({ upstream, partitionKey, definition, writtenBy, revision, updatedAt }, at) => ({
    upstream,
    partition_key: partitionKey,
    ...definition,
    // Headers are stored as written, so an operator's headers may contain a key.
    ...(audience === applications && writtenBy !== 'application' && { headers: {} }),
    ...(writtenBy !== null && { written_by: writtenBy }),
    credentials: credentials[at]!,
    revision,
    updated_at: updatedAt.toISOString(),
  }));
}
