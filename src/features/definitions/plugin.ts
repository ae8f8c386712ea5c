/**
 * Upstreams, rate limits and queues: read, put, patch, delete, pause. The kinds share their routes; what differs is in
 * `kinds`. Bodies are checked by the use case, whose issues have codes of their own.
 */

import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { unusedDefaults } from '../../engine/decisions/definitions/introduced-issues.ts';
import { upstreamCondition } from '../../engine/decisions/reports/condition.ts';
import { unreadableObstacle } from '../../engine/decisions/reports/obstacle.ts';
import type { Stored } from '../../engine/io/definitions/stored-definitions.ts';
import { readUpstreamObstacles } from '../../engine/io/reports/read-obstacles.ts';
import { readUpstreamOverloads, readUpstreamPaces } from '../../engine/io/windows/read-paces.ts';
import { type DefinitionKind, kindWords } from '../../engine/model/definitions/definitions.ts';
import { definitionName } from '../../engine/model/definitions/field-forms.ts';
import { addJsonParser } from '../../http/json-parser.ts';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { validatorButForBody } from '../../http/request-validation.ts';
import { isObject } from '../../system/json/members.ts';
import { hideForeignIds } from '../jobs/hide-foreign-ids.ts';
import { aliasRoute } from './alias-route.ts';
import { accountRefOfUpstream } from './change-definitions.ts';
import {
  type DefinitionDependencies,
  deleteDefinition,
  getDefinition,
  listDefinitions,
  listPauses,
  type Put,
  patchDefinition,
  putDefinition,
  setPaused,
} from './manage-definitions.ts';
import { mergePatchType } from './merge-patch.ts';
import { pauseWarnings } from './pause-warnings.ts';
import { adminPresetRoutes } from './preset-routes.ts';
import { withoutReadOnly } from './read-only-members.ts';
import { resumeService, resumeUpstream } from './resume.ts';
import {
  addedMembers,
  patchSchemas,
  pauseRequestSchema,
  putSchemas,
  resumeServiceSchema,
  resumeUpstreamSchema,
  showPause,
  storedSchemas,
  warningsSchema,
  withWarnings,
} from './schemas.ts';
import { showCredentials } from './shown-credentials.ts';
import { readUpstreamCooldowns } from './upstream-cooldowns.ts';

const kinds = {
  upstreams: { path: '/admin/upstreams', one: 'an upstream', many: 'upstreams', id: 'Upstream' },
  rate_limits: { path: '/admin/rate-limits', one: 'a rate limit', many: 'rate limits', id: 'RateLimit' },
  queues: { path: '/admin/queues', one: 'a queue', many: 'queues', id: 'Queue' },
} as const satisfies Record<DefinitionKind, { path: string; one: string; many: string; id: string }>;

const putDescriptions: Record<DefinitionKind, string> = {
  upstreams: [
    'An upstream is an API that Sluice calls. It must state `idempotency_header`:',
    '',
    '- `"idempotency_header": "Idempotency-Key"`, or another name, only if the documentation of the API says that it ' +
      'recognises repeats by this header. Sluice then repeats a call whose response was lost. `key_ttl_s` says for how many seconds the API remembers a key.',
    '- `"idempotency_header": null` for every other API. If the response to a POST is lost, its job is then `held` ' +
      'until you decide, or until one of `lookups` finds the record.',
    '',
    'A token goes into `"credentials": { "type": "bearer", "token": "…" }`. A local or private address needs ' +
      '`allow_private_addresses`. `"pace": "even"` spreads all ' +
      'calls over the limit, also small batches and live calls. The example declares the ' +
      'practice API, which `node dist/simulator/main.js \'{ "port": 4000 }\'` starts in a clone.',
  ].join('\n'),
  rate_limits:
    'Allows `limit` calls in `per` seconds, for all its `upstreams` together. ' +
    '`max_in_flight` also limits the concurrent calls.',
  queues: 'A queue is a named group of jobs. An item that names none goes to the queue `default`.',
};

/** Any text: a name that breaks the rule is an issue of the definition when it is put, and simply unknown otherwise. */
const nameParameter = z.object({
  name: z.string().meta({ description: 'Name of the definition', example: 'practice' }),
});
const access = { scope: 'admin' } as const;

export async function definitionsPlugin(app: FastifyInstance, deps: DefinitionDependencies): Promise<void> {
  addKind(app, deps, 'upstreams');
  addKind(app, deps, 'rate_limits');
  addKind(app, deps, 'queues');
  // A scope of its own, so that no other route takes a merge patch for a whole body.
  app.register(async (scope) => {
    addJsonParser(scope, mergePatchType);
    addPatch(scope, deps, 'upstreams');
    addPatch(scope, deps, 'rate_limits');
    addPatch(scope, deps, 'queues');
  });
  addControlRoutes(app, deps);
  adminPresetRoutes(app);
  aliasRoute(app, deps);
}

function addKind(app: FastifyInstance, deps: DefinitionDependencies, kind: DefinitionKind): void {
  const { path, one, many, id } = kinds[kind];
  const answer: z.ZodType = storedSchemas[kind];
  const tags = ['definitions'];

  app.get(
    path,
    {
      config: access,
      schema: {
        operationId: `list${id}s`,
        summary: `List ${many}`,
        description: 'By name.',
        tags,
        querystring: z.strictObject(listParameters),
        response: { 200: listOf(answer).describe(`The ${many}`) },
      },
    },
    async (request) => {
      const { limit } = request.query;
      const after = (await request.openCursor(definitionName)) ?? '';
      const { items, next } = await listDefinitions(deps, kind, { after, limit });
      const shown = await show(deps, kind, request.principal.tenant, items);
      return { items: shown, next_cursor: await request.sealCursor(next) };
    },
  );

  app.get(
    `${path}/:name`,
    {
      config: access,
      schema: {
        operationId: `get${id}`,
        summary: `Read ${one}`,
        tags,
        params: nameParameter,
        response: { 200: answer.describe('The stored definition') },
      },
    },
    async (request) =>
      showOne(deps, kind, request.principal.tenant, await getDefinition(deps, kind, request.params.name)),
  );

  app.put(
    `${path}/:name`,
    {
      config: access,
      validatorCompiler: validatorButForBody,
      schema: {
        operationId: `put${id}`,
        summary: `Create or replace ${one}`,
        description: putDescriptions[kind],
        tags,
        params: nameParameter,
        body: putSchemas[kind],
        errors: ['invalid_definition', 'conflict'],
        response: { 200: answer.describe('Replaced'), 201: answer.describe('Created') },
      },
    },
    async (request, reply) => {
      const { name } = request.params;
      const body = withoutReadOnly(request.body, { name }, addedMembers);
      const put = await putDefinition(deps, kind, name, body, { by: request.principal.name, reason: null });
      return reply.code(put.created ? 201 : 200).send(await showPut(deps, kind, request.principal.tenant, put, body));
    },
  );

  app.delete(
    `${path}/:name`,
    {
      config: access,
      schema: {
        operationId: `delete${id}`,
        summary: `Delete ${one}`,
        description:
          kind === 'rate_limits'
            ? 'Always allowed. If you create a limit with the same name, recent starts still count against it.'
            : kind === 'queues'
              ? '409 `in_use` while unfinished jobs depend on it, and always for `default`, the queue for items that name none.'
              : 'Also deletes its accounts and credentials. 409 `in_use` while unfinished jobs depend on it.',
        tags,
        params: nameParameter,
        errors: kind === 'rate_limits' ? [] : ['in_use'],
        response: { 204: z.null().describe('Deleted') },
      },
    },
    async (request, reply) => {
      await deleteDefinition(deps, kind, request.params.name);
      return reply.code(204).send(null);
    },
  );
}

function addPatch(app: FastifyInstance, deps: DefinitionDependencies, kind: DefinitionKind): void {
  const { path, one, id } = kinds[kind];
  const media = { schema: patchSchemas[kind] };
  app.patch(
    `${path}/:name`,
    {
      config: access,
      validatorCompiler: validatorButForBody,
      schema: {
        operationId: `patch${id}`,
        summary: `Change single fields of ${one}`,
        description:
          'A JSON merge patch (RFC 7396). It has the checks and the effects of a PUT of the result. All that it does not name stays, including a pause.',
        tags: ['definitions'],
        params: nameParameter,
        body: { content: { [mergePatchType]: media, 'application/json': media } },
        errors: ['invalid_definition', 'conflict'],
        response: { 200: storedSchemas[kind].describe('Changed') as z.ZodType },
      },
    },
    async ({ params: { name }, body, principal }) => {
      const patch = withoutReadOnly(body, { name }, addedMembers);
      const put = await patchDefinition(deps, kind, name, patch, { by: principal.name, reason: null });
      return showPut(deps, kind, principal.tenant, put, patch);
    },
  );
}

function addControlRoutes(app: FastifyInstance, deps: DefinitionDependencies): void {
  const showControlled = async (
    kind: DefinitionKind,
    tenant: string,
    stored: Stored<DefinitionKind>,
    warnings: string[] = [],
  ) => withWarnings(await showOne(deps, kind, tenant, stored), [...warnings, ...pauseWarnings(tenant)]);
  for (const kind of ['upstreams', 'queues'] as const) {
    const { path, one, id } = kinds[kind];
    const answer: z.ZodType = storedSchemas[kind];
    app.post(
      `${path}/:name/pause`,
      {
        config: access,
        schema: {
          operationId: `pause${id}`,
          summary: `Pause ${one}`,
          description: 'The jobs of all tenants wait. Calls in flight finish.',
          tags: ['definitions'],
          params: nameParameter,
          body: pauseRequestSchema,
          response: { 200: answer.describe('The updated definition') },
        },
      },
      async (request) => {
        const { tenant, name: by } = request.principal;
        const actor = { by, reason: request.body?.reason ?? null };
        return showControlled(kind, tenant, await setPaused(deps, kind, request.params.name, true, actor));
      },
    );
  }

  app.post(
    '/admin/resume',
    {
      config: access,
      schema: {
        operationId: 'createResume',
        summary: 'Resume after a restore',
        description:
          'After the database was restored from a backup, no calls are made until you send this request. Pauses of upstreams, queues and rate limits stay.',
        tags: ['fleet'],
        body: resumeServiceSchema,
        errors: ['conflict'],
        response: {
          200: z
            .object({ paused: z.literal(false).describe('Whether the service is paused'), warnings: warningsSchema })
            .describe('Calls are made again'),
        },
      },
    },
    async ({ principal, body }) => {
      await resumeService(deps, body?.unfinished);
      return withWarnings({ paused: false as const }, pauseWarnings(principal.tenant));
    },
  );

  app.post(
    `${kinds.queues.path}/:name/resume`,
    {
      config: access,
      schema: {
        operationId: 'resumeQueue',
        summary: 'Resume a queue',
        description: 'Its jobs go on.',
        tags: ['definitions'],
        params: nameParameter,
        response: { 200: storedSchemas.queues.describe('The updated definition') as z.ZodType },
      },
    },
    async (request) =>
      showControlled('queues', request.principal.tenant, await setPaused(deps, 'queues', request.params.name, false)),
  );

  app.post(
    `${kinds.upstreams.path}/:name/resume`,
    {
      config: access,
      schema: {
        operationId: 'resumeUpstream',
        summary: 'Resume an upstream',
        description:
          'Ends its outages and its stopped lanes. If the upstream is paused, the pause ends, but a cooldown goes on, and `warnings` says for how long. Otherwise, its cooldowns end too. One call is then made at once, and more follow as the answers allow. With a `partition_key`, only the cooldown and the stopped lanes of that partition end, and a pause stays.',
        tags: ['definitions'],
        params: nameParameter,
        body: resumeUpstreamSchema,
        response: { 200: storedSchemas.upstreams.describe('The updated definition') as z.ZodType },
      },
    },
    async ({ principal, params, body }) => {
      const { stored, warnings } = await resumeUpstream(deps, params.name, body?.partition_key ?? null);
      return showControlled('upstreams', principal.tenant, stored, warnings);
    },
  );
}

async function showPut(
  deps: DefinitionDependencies,
  kind: DefinitionKind,
  tenant: string,
  { stored, hasEndedPause, warnings }: Put<DefinitionKind>,
  body: unknown,
): Promise<object> {
  const shown = await showOne(deps, kind, tenant, stored);
  const { name } = stored;
  const ofPause = `This request has ended the pause of the ${kindWords[kind]} ${name}, so its jobs are sent. To pause it again, POST ${kinds[kind].path}/${name}/pause. A request without "paused" keeps a pause.`;
  const isPauseOrResume = hasEndedPause || (isObject(body) && body.paused === true);
  const ofTenants = isPauseOrResume ? pauseWarnings(tenant) : [];
  return withWarnings(shown, [...(hasEndedPause ? [ofPause] : []), ...ofTenants, ...warnings]);
}

async function showOne(
  deps: DefinitionDependencies,
  kind: DefinitionKind,
  tenant: string,
  stored: Stored,
): Promise<object> {
  return (await show(deps, kind, tenant, [stored]))[0]!;
}

async function show(
  deps: DefinitionDependencies,
  kind: DefinitionKind,
  tenant: string,
  items: readonly Stored[],
): Promise<object[]> {
  const shown = items.map(({ name, definition, unreadable, revision, updatedAt }) => ({
    name,
    ...definition,
    ...Object.fromEntries(unusedDefaults(kind, definition).map((field) => [field, undefined])),
    revision,
    updated_at: updatedAt.toISOString(),
    ...(unreadable !== null && { warnings: [unreadable] }),
  }));
  if (kind === 'rate_limits') return shown;
  const pauses = await listPauses(deps, kind, items);
  const pausable = shown.map((item, at) => ({ ...item, pause: showPause(pauses[at]) }));
  if (kind === 'queues') return pausable;
  const names = items.map((item) => item.name);
  const cooldowns = await readUpstreamCooldowns(deps.database, names);
  const paces = await readUpstreamPaces(deps.database, names);
  const overloads = await readUpstreamOverloads(deps.database, names);
  const { obstacles, now } = await readUpstreamObstacles(deps.database, names);
  const unread = items.flatMap(({ name, unreadable }) =>
    unreadable ? unreadableObstacle('upstream', name, unreadable) : [],
  );
  const credentials = await showCredentials(deps.database, names.map(accountRefOfUpstream));
  const hideId = await hideForeignIds(
    deps,
    tenant,
    cooldowns.map(({ jobId }) => jobId),
  );
  return pausable.map((upstream, index) => ({
    ...upstream,
    credentials: credentials[index],
    condition: upstreamCondition([...unread, ...obstacles], upstream.name, now),
    cooldowns: cooldowns
      .filter((cooldown) => cooldown.upstream === upstream.name)
      .map(({ partitionKey, state, until, reason, status, header, jobId, at }) => ({
        partition_key: partitionKey === '' ? null : partitionKey,
        state,
        until: until.toISOString(),
        reason,
        status,
        header,
        job_id: hideId(jobId),
        at: at.toISOString(),
      })),
    paces: paces
      .filter((pace) => pace.upstream === upstream.name)
      .map(({ partition_key, per_second, max_in_flight, since, status }) => ({
        partition_key,
        per_second,
        max_in_flight,
        since: since.toISOString(),
        status,
      })),
    overloads: overloads.filter((each) => each.upstream === upstream.name).map(({ upstream: _, ...shown }) => shown),
  }));
}
