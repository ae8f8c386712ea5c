/** An API that accepts each call with a 202, and writes its records when the operation ends. Operations run side by side. */
import type { OutboundRequest } from '../../../../../src/engine/decisions/requests/outbound-request.ts';
import type { CallResult } from '../../../../../src/engine/model/jobs/outcome.ts';
import { response } from '../../../../support/packed-jobs.ts';
import type { SimulatedApi } from '../../service/world.ts';
import { resultOf } from '../api.ts';
import type { Fault } from '../scenario.ts';
import { type CallFault, nameOf, type OperationScenario } from './scenario.ts';

export interface Operation {
  /** Each shop counts from 0, so a poll with the wrong credentials reads another operation. */
  readonly id: number;
  readonly shop: number;
  readonly key?: string;
  /** Indexes in the scenario. */
  readonly jobs: readonly number[];
  /** The jobs that get a record at `endS`. */
  readonly applied: readonly number[];
  readonly atS: number;
  readonly endS: number;
  /** What a poll reads after the end. null: the operation has vanished. */
  readonly report: object | null;
}

export interface LoggedRequest {
  readonly kind: 'call' | 'poll' | 'lookup' | 'token';
  /** By its credentials. */
  readonly shop: number;
  readonly url: URL;
  /** Of a call. */
  readonly jobs: readonly number[];
  readonly atS: number;
  readonly endS: number;
  readonly fault?: CallFault;
}

const callMs = 200;
const kinds = { 'POST /token': 'token', 'POST /documents': 'call', 'GET /documents': 'lookup' } as const;

export class OperationApi implements SimulatedApi {
  readonly operations: Operation[] = [];
  readonly log: LoggedRequest[] = [];
  readonly #scenario: OperationScenario;
  readonly #faultsOfJobs: CallFault[][];
  readonly #faultsOfQuestions: (Fault | null)[];

  constructor(scenario: OperationScenario) {
    this.#scenario = scenario;
    this.#faultsOfJobs = scenario.jobs.map(({ faults = [] }) => [...faults]);
    this.#faultsOfQuestions = [...(scenario.questionFaults ?? [])];
  }

  receive({ method, url, headers, body, timeoutMs }: OutboundRequest, atS: number, sentAfterMs: number) {
    const kind = kinds[`${method} ${url.pathname}`] ?? 'poll';
    const [, owner, expiresS] = (headers.authorization ?? headers['x-token']!).split('_');
    const shop = Number(url.searchParams.get('shop') ?? owner);
    const jobs = kind === 'call' ? JSON.parse(String(body)).inputs.map(({ job }) => job) : [];
    const fault = kind === 'token' ? undefined : this.#takeFault(method, jobs, atS, Number(expiresS));
    const tookMs = fault?.reply === 'timeout' ? timeoutMs : callMs;
    const request = { kind, shop, url, jobs, atS, endS: atS + tookMs / 1000, fault };
    this.log.push(request);
    const key = headers['idempotency-key'];
    if (fault?.isAccepted) this.#accept(request, key);
    const result = fault ? resultOf(fault) : this.#respond(request, key);
    return { result: result.kind === 'not_sent' ? result : { ...result, sentAfterMs }, tookMs };
  }

  #takeFault(method: string, jobs: readonly number[], atS: number, expiresS: number): CallFault | undefined {
    const { outage } = this.#scenario;
    if (outage?.methods.includes(method) && atS >= outage.fromS && atS < outage.fromS + outage.forS) return outage;
    if (atS >= expiresS) return { reply: 401 };
    if (method === 'GET') return this.#faultsOfQuestions.shift() ?? undefined;
    return this.#faultsOfJobs.find((faults, job) => faults.length > 0 && jobs.includes(job))?.shift();
  }

  #respond(request: LoggedRequest, key?: string): CallResult {
    const { kind, shop, url, atS } = request;
    const operations = this.operations.filter((each) => each.shop === shop);
    switch (kind) {
      case 'token': {
        const { lifeS, isLifeStated } = this.#scenario.token!;
        const access_token = `token_${shop}_${(atS + lifeS).toFixed(3)}`;
        return response(200, { access_token, ...(isLifeStated && { expires_in: lifeS }) });
      }
      case 'call': {
        const { id } = this.#accept(request, key);
        return response(202, { id }, { location: `${url.origin}/tasks/${id}` });
      }
      case 'lookup': {
        const records = operations.flatMap(({ applied, endS }) => (endS <= atS ? applied.map(recordOf) : []));
        return response(200, { data: records.filter(({ name }) => name === url.searchParams.get('name')) });
      }
      case 'poll': {
        const operation = operations.find((each) => isPollOf(each, request));
        if (operation && atS < operation.endS) return response(200, { status: 'working' });
        return operation?.report ? response(200, operation.report) : response(404);
      }
    }
  }

  #accept({ shop, jobs, atS }: LoggedRequest, key?: string): Operation {
    const earlier = this.operations.filter((each) => each.shop === shop);
    const known = key && earlier.find((each) => each.key === key);
    if (known) return known;
    const drawn = jobs.map((job) => this.#scenario.jobs[job]!);
    const vanishes = drawn.find((each) => each.vanishes)?.vanishes;
    const { applied, report } = this.#work(jobs);
    this.operations.push({
      id: earlier.length,
      shop,
      key,
      jobs,
      atS,
      endS: atS + Math.max(...drawn.map(({ takesS }) => takesS)),
      applied: vanishes === 'dropped' ? [] : applied,
      report: vanishes ? null : report,
    });
    return this.operations.at(-1)!;
  }

  #work(jobs: readonly number[]): Pick<Operation, 'applied' | 'report'> {
    const { endpoint } = this.#scenario;
    const results = jobs.map((job, index) => {
      const { flaw } = this.#scenario.jobs[job]!;
      const isOver = flaw === 'busy' && this.operations.some((each) => each.jobs.includes(job));
      return { ...recordOf(job), index, error: isOver ? undefined : flaw };
    });
    const errors = results.filter(({ error }) => error);
    const applied = results.filter(({ error }) => !error).map(({ job }) => job);
    if (endpoint.startsWith('lists')) return { applied, report: { status: 'done', results, errors } };
    const own = endpoint === 'single' && recordOf(jobs[0]!);
    if (errors.length === 0) return { applied, report: { status: 'done', ...own } };
    return { applied: [], report: { status: 'failed', message: `${errors[0]!.name} is invalid`, ...own } };
  }
}

export function recordOf(job: number) {
  return { job, name: nameOf(job) };
}

export function isPollOf({ id, shop }: Operation, request: LoggedRequest): boolean {
  return request.shop === shop && request.url.pathname === `/tasks/${id}`;
}
