/**
 * One live call, from its request to its response: checks it, reads its body, lets it take its turn, and passes on what comes.
 * A call that is refused here has no ticket and uses no quota. The number of open calls and the bytes of their bodies are bounded,
 * and one tenant gets at most half of what is free.
 */

import type { EventEmitter } from 'node:events';
import type { ServerResponse } from 'node:http';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { upstreamOfAccount } from '../../engine/decisions/credentials/upstream-of-account.ts';
import type { WorkJournal } from '../../engine/io/journal/work-journal.ts';
import {
  type LiveFailure,
  type LiveRequest,
  type LiveResponse,
  type OpenExchange,
  ResponseCut,
} from '../../engine/io/live/exchange.ts';
import type { LiveCall, LiveCalls, Refusal } from '../../engine/io/live/ticket.ts';
import { resetIfUnframed } from '../../http/send-stream.ts';
import { type Clock, endOfTurn } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import { MemoryBudget, MemoryShare } from '../../system/memory-budget.ts';
import { readOptions } from './call-options.ts';
import { createRuleReader, priceCall, type RuleDependencies } from './call-rules.ts';
import { headersForCaller, headersForUpstream } from './headers.ts';
import { rewriteBodyLinks, rewriteHeaderLinks } from './links.ts';
import { readBody } from './read-body.ts';
import { removeKey } from './remove-key.ts';
import { gatewayUrl, pathOfCall } from './urls.ts';

export interface LiveSide {
  readonly calls: LiveCalls;
  readonly openExchange: OpenExchange;
  /** Calls that are open at once, waiting or in flight. */
  readonly maxCalls: number;
  /** For the bodies of their requests. */
  readonly maxBytes: number;
  /** For one of these bodies. */
  readonly maxBodyBytes: number;
}

export interface GatewayDependencies extends RuleDependencies {
  readonly clock: Clock;
  readonly journal: WorkJournal;
  /** undefined: this process lacks a role. */
  readonly live?: LiveSide | undefined;
}

type Handler = (request: FastifyRequest, reply: FastifyReply) => Promise<void>;

/** How long a caller may read nothing, as `send_timeout` of nginx. It holds a call in flight meanwhile. */
const maxStallMs = 60_000;

interface Caller {
  readonly clock: Clock;
  /** Aborts when the caller has left. */
  readonly signal: AbortSignal;
  onCut(cut: ResponseCut): void;
}

export function createLiveCallHandler(deps: GatewayDependencies): Handler {
  const { live, clock, journal } = deps;
  if (live === undefined) return refuseWithoutRole;
  const openCalls = new MemoryBudget(live.maxCalls, clock);
  const bodies = new MemoryBudget(live.maxBytes, clock);
  const readRules = createRuleReader(deps);

  return async (request, reply) => {
    const { raw, method, principal, params } = request;
    const { socket } = raw;
    const { tenant } = principal;
    const { upstream } = params as { readonly upstream: string };
    const path = pathOfCall(request.url);
    const options = readOptions(raw.headers);
    if (!openCalls.tryTake(tenant, 1)) throw tooManyCalls();
    const memory = new MemoryShare(bodies, tenant);
    const left = new AbortController();
    const leave = () => left.abort();
    // The response of a pipelined request has no socket yet, and would not report its end.
    socket.once('close', leave);
    if (socket.destroyed) leave();
    try {
      const rules = await readRules(tenant, upstream, path, options);
      request.facts.upstream = upstream;
      const given = {
        method,
        path,
        headers: headersForUpstream(raw.headers),
        body: await readBody(raw, live.maxBodyBytes, memory, left.signal),
      };
      const toSend = await removeKey(given, request.acceptedKey, memory);
      // The bytes of an uploaded file are no tokens.
      const isUpload = /^multipart\//i.test(raw.headers['content-type'] ?? '');
      const costs = await priceCall(deps, { tenant, rules, options, body: isUpload ? null : toSend.body });
      const call = { ...options, tenant, upstream, routedTo: rules.routedTo, costs, signal: left.signal };
      await makeCall(call, toSend, reply, { live, clock, journal });
    } finally {
      socket.off('close', leave);
      if (reply.sent && !reply.raw.writableEnded) socket.destroy();
      memory.giveAll();
      openCalls.give(tenant, 1);
    }
  };
}

async function makeCall(
  call: Omit<LiveCall, 'attempt'>,
  request: LiveRequest,
  reply: FastifyReply,
  { live, clock, journal }: { readonly live: LiveSide } & Pick<GatewayDependencies, 'clock' | 'journal'>,
): Promise<void> {
  const { signal } = call;
  const logger = reply.log;
  let base = { baseUrl: '', isOfAccount: false };
  let rewritesBody = false;
  let responded: Promise<void> | undefined;
  const onCut = ({ message: reason, setting }: ResponseCut) =>
    logger.warn(
      { tenant: call.tenant, upstream: reply.request.facts.upstream, reason, setting },
      'the response of a live call was cut',
    );
  const exchange = live.openExchange(request, (received) => {
    const route = { ...base, path: request.path, gateway: gatewayUrl(reply.request.headers, call.upstream) };
    const response = rewriteHeaderLinks(rewritesBody ? rewriteBodyLinks(received, route) : received, route);
    const headers = headersForCaller(response.headers, reply.request.acceptedKey);
    journal.liveCallEnded(call.upstream, response.status, null);
    responded = sendResponse(reply.hijack().raw, { ...response, headers }, { clock, signal, onCut });
    return responded;
  });
  const end = await live.calls.run({
    ...call,
    attempt(job, upstream, attemptOptions) {
      const own = job.account?.baseUrl;
      base = { baseUrl: own ?? upstreamOfAccount(upstream, job.account).base_url, isOfAccount: own !== undefined };
      rewritesBody = upstream.rewrite_urls;
      return exchange.attempt(job, upstream, attemptOptions);
    },
  });
  const failure = end.kind === 'ended' ? await exchange.finish() : null;
  if (responded !== undefined) await responded;
  else if (signal.aborted || end.kind === 'left') reply.hijack();
  else if (end.kind !== 'ended') throw refusalProblem(end);
  else throw failure === null ? new Error('a live call ended without a response') : failureProblem(failure);
}

async function refuseWithoutRole(): Promise<never> {
  throw new ProblemError('role_missing', 'a live call needs a process with SLUICE_ROLES=api,worker; send it to one');
}

function tooManyCalls(): ProblemError {
  const detail =
    'too many live calls are open in this process; try again later, use another replica, or raise SLUICE_LIVE_CALLS';
  return new ProblemError('overloaded', detail, { retryAfterSeconds: 1 });
}

/**
 * Writes the response of an upstream to the caller, as fast as the caller reads it. If the response breaks off, the caller gets
 * what has come and then a broken connection, so it cannot take a part for the whole.
 * Resolves when the response has left this process, or the caller has left or is cut off. Never rejects.
 */
async function sendResponse(
  response: ServerResponse,
  { status, headers, body }: LiveResponse,
  caller: Caller,
): Promise<void> {
  const { socket } = response.req;
  const cutOff = () => {
    if (!caller.signal.aborted) caller.onCut(new ResponseCut(`the caller read nothing for ${maxStallMs} ms`, null));
    socket.destroy();
  };
  try {
    // Bytes beyond the length would be read as the next response.
    response.strictContentLength = true;
    sendHead(response, status, headers);
    for await (const piece of body) {
      if (caller.signal.aborted) return;
      if (!response.write(piece) && !(await happens(response, 'drain', caller))) return cutOff();
    }
    if (!(await happens(response.end(), 'finish', caller))) cutOff();
  } catch (error) {
    if (error instanceof ResponseCut && !caller.signal.aborted) caller.onCut(error);
    // Node gathers the pieces of one turn before it passes them to the socket.
    await endOfTurn();
    if (!resetIfUnframed(response)) await happens(socket.end(), 'finish', caller);
    socket.destroy();
  }
}

/** Keeps the bytes beyond ASCII. Node recodes them in `flushHeaders`, and in a Content-Disposition that follows the length. */
function sendHead(response: ServerResponse, status: number, headers: LiveResponse['headers']): void {
  const { 'content-length': length, ...others } = headers;
  for (const [name, value] of Object.entries({ ...others, 'content-length': length })) {
    if (value !== undefined) response.setHeader(name, value);
  }
  response.writeHead(status).write(Buffer.alloc(0));
}

/** False: the caller has left or stalls. */
async function happens(emitter: EventEmitter, event: string, { clock, signal }: Caller): Promise<boolean> {
  if (signal.aborted) return false;
  const over = new AbortController();
  const stop = () => over.abort(event);
  emitter.once(event, stop);
  await clock.sleep(maxStallMs, AbortSignal.any([over.signal, signal]));
  emitter.off(event, stop);
  return over.signal.aborted && !signal.aborted;
}

/** What the caller gets if its live call does not start. */
function refusalProblem(refusal: Refusal): ProblemError {
  switch (refusal.kind) {
    case 'late':
      return new ProblemError('wait_exceeded', refusal.cause, retryAfter(refusal.retryAfterMs));
    case 'too_costly':
      return new ProblemError('cost_exceeds_limit', refusal.cause);
    case 'no_gateway':
      return new ProblemError('forbidden', refusal.cause);
    case 'unavailable': {
      const { reason, cause, retryAfterMs } = refusal;
      if (reason === 'shutting_down') return new ProblemError(reason, cause, retryAfter(0));
      return new ProblemError('upstream_unavailable', cause, { state: reason, ...retryAfter(retryAfterMs) });
    }
  }
}

/** What the caller gets if its live call has no response. */
function failureProblem({ kind, error }: LiveFailure): ProblemError {
  switch (kind) {
    case 'unknown_account':
      return new ProblemError(kind, 'the tenant has no account with this partition key at the upstream');
    case 'tenant_not_allowed':
    case 'invalid_request':
      return new ProblemError(kind, error);
    case 'not_sent':
      return new ProblemError(kind, `the request did not leave Sluice: ${error}`);
    case 'lost':
    case 'timeout':
      return new ProblemError(`response_${kind}`, `the request has left, and may have had its effect: ${error}`);
  }
}

function retryAfter(ms: number | null): { retryAfterSeconds?: number } {
  return ms === null ? {} : { retryAfterSeconds: Math.max(1, Math.ceil(ms / 1000)) };
}
