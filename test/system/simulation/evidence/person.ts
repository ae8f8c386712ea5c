/** A person who knows only Sluice's HTTP API. Drawn acts never look at the API's records; a visit looks if the advice says so. */
import { refreshSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import type { Service, StoryAct, Visit } from '../service/story.ts';
import type { ApiRecord } from './api.ts';
import { type Act, isOrder, itemOf, jobOfKey, type Packs, type Scenario, settingAt, upstreamOf } from './scenario.ts';

/** A job as Sluice has shown it in a list or a result. */
export interface View {
  readonly job: number;
  readonly atS: number;
  readonly state: string;
  readonly reason: string | null;
  readonly in_doubt: boolean;
}

/** An act on one job, which was `seen` like this just before. */
export interface Deed {
  readonly does: 'cancel' | 'retry' | 'erase' | 'replace' | 'receipt';
  readonly by?: string;
  readonly seen: View;
  /** The request has named the job, or the person has confirmed it after a warning. A replacement: it has got a warning. */
  readonly isNamed: boolean;
}

export const badEnds = ['failed', 'expired', 'cancelled'];
const maxRetries = 3;

export class Person {
  readonly deeds: Deed[] = [];
  readonly #service: Service;
  readonly #records: readonly ApiRecord[];
  readonly #retries = new Map<string, number>();
  readonly #redrives = new Set<string>();
  readonly #replaced = new Set<string>();
  #scenario: Scenario;
  #visits = 0;

  constructor(service: Service, scenario: Scenario, records: readonly ApiRecord[]) {
    this.#service = service;
    this.#scenario = scenario;
    this.#records = records;
  }

  get acts(): StoryAct[] {
    return this.#scenario.acts.map(({ atS, ...act }) => ({
      atS,
      what: `the person: ${JSON.stringify(act)}`,
      run: (nowS, note) => this.#act({ ...act, atS: nowS } as Act, note),
    }));
  }

  /** The jobs of these tenants. A replacement takes the place of its old job. */
  async list(atS: number, tenants: readonly string[] = this.#scenario.tenants, query = '') {
    const jobs = [];
    for (const tenant of new Set(tenants)) {
      for (const item of (await this.#service.send(tenant, 'GET', `/v1/jobs?limit=1000${query}`)).items)
        jobs.push({ ...item, tenant, atS, job: jobOfKey(this.#scenario, item.idempotency_key) });
    }
    return jobs.filter(({ job_id }) => !this.#replaced.has(job_id)).sort((a, b) => a.job - b.job);
  }

  /** true: the person must repeat it. */
  async #act(act: Act, note: (text: string) => void): Promise<boolean> {
    if (act.does === 'edit') return this.#putUpstream(act.atS).then(() => false);
    const tenant = this.#scenario.tenants[this.#scenario.jobs[act.job]!.shop]!;
    const all = await this.list(act.atS, [tenant]);
    const own = all.find(({ job }) => job === act.job);
    if (own === undefined) return false;
    note(all.map(describe).join(', '));
    const post = async (path: string, body: object = {}) => {
      const reply = await this.#service.send(tenant, 'POST', path, body, [409]);
      note(`POST ${path} ${JSON.stringify(body)} -> ${JSON.stringify(reply).slice(0, 160)}`);
      return reply;
    };
    const record = (jobs: View[], isNamed: boolean) =>
      this.deeds.push(...jobs.map((seen) => ({ does: act.does, by: act.by, seen, isNamed })));
    if (act.does === 'erase') {
      record([own], true);
      return (await post('/v1/jobs/erase', { filter: { idempotency_key: own.idempotency_key } })).skipped > 0;
    }
    if (act.does === 'replace') {
      const item = { ...itemOf(this.#scenario, act.job, 0), upstream: 'api', expires_at: undefined };
      const keys = { idempotency_key: `${own.idempotency_key}b`, replaces: own.idempotency_key };
      const batch = await this.#service.send(tenant, 'POST', '/v1/batches', { items: [{ ...item, ...keys }] }, [422]);
      note(JSON.stringify([batch.items, batch.warnings]));
      if (batch.counts?.accepted !== 1) return false;
      this.#replaced.add(own.job_id);
      record([own], /in doubt/.test(JSON.stringify(batch.warnings ?? [])));
      return false;
    }
    if (act.by === 'id') {
      record([own], true);
      await post(`/v1/jobs/${own.job_id}/${act.does}`);
      return false;
    }
    const { path, filter, selects } = bulkRequestOf(act, own);
    const selected = all.filter(selects);
    const isWarned = act.does === 'retry' && (await post(path, { filter, dry_run: true })).in_doubt > 0;
    // After a warning, the person sends jobs in doubt only if the manual promises a lookup for each.
    const hasLookups = this.#scenario.lookups && !settingAt(this.#scenario, act.atS).lacksLookups;
    const goesOn = hasLookups && selected.every(({ job, in_doubt }) => !in_doubt || isOrder(this.#scenario.jobs[job]!));
    const isNarrowed = isWarned && !goesOn;
    record(
      selected.filter(({ in_doubt }) => !(isNarrowed && in_doubt)),
      isWarned && !isNarrowed,
    );
    // The retry of a batch takes cancelled and expired jobs only by their state.
    const states = act.does === 'retry' && act.by === 'batch' ? ['cancelled', 'expired'] : [];
    for (const each of [filter, ...states.map((state) => ({ state }))]) {
      if (isWarned && !isNarrowed) await post(path, { filter: { ...each, in_doubt: true } });
      await post(path, { filter: isWarned ? { ...each, in_doubt: false } : each });
    }
    return false;
  }

  /** Follows the advice for each held job to the letter. If a retry has not helped, the records decide. Retries end with a cancel. */
  readonly visit: Visit = async (atS, note) => {
    const { send } = this.#service;
    this.#visits += 1;
    if (this.#visits === 1 && this.#scenario.readsOverview) await this.#applyFixes(atS, note);
    if (this.#scenario.repairs) await this.#repair(atS, note);
    for (const seen of await this.list(atS, undefined, '&state=held')) {
      const { tenant, job, job_id, reason } = seen;
      const explained = await send(tenant, 'GET', `/v1/jobs/${job_id}/explain`);
      const { state, pack, step, advice, step_job_id = job_id } = explained;
      if (state !== 'held') continue;
      // If the step is for an earlier job, the records decide about this one.
      const requests = step_job_id === job_id ? (explained.advised_requests ?? []) : [];
      const retry = requests.find(({ path }) => /(retry|redrive)$/.test(path));
      const retries = this.#retries.get(job_id) ?? 0;
      const redrive = retry?.body.filter?.pack_id;
      const looks = redrive || retries > 0 || retry === undefined || step === 'search';
      const hasRecord = looks && this.#hasRecord(job);
      const givesUp = retries >= (reason === 'operation_unknown' ? 1 : maxRetries);
      const does =
        redrive && !this.#redrives.has(redrive) ? 'redrive' : hasRecord ? 'receipt' : givesUp ? 'cancel' : 'retry';
      note(`${describe(seen)}: ${does}, after the advice: ${advice}`);
      if (does === 'redrive') {
        this.#redrives.add(redrive);
        await send(tenant, 'POST', retry.path, retry.body);
      } else if (does === 'receipt') {
        await this.#putReceipt(seen);
      } else {
        await this.#correctPacks(pack ?? '', atS);
        this.#retries.set(job_id, retries + 1);
        const body = does === 'retry' && !redrive ? (retry?.body ?? {}) : {};
        const by = body.fresh_key ? 'fresh_key' : undefined;
        this.deeds.push({ does, by, seen, isNamed: false });
        const { job_id: isDone } = await send(tenant, 'POST', `/v1/jobs/${job_id}/${does}`, body, [409]);
        if (!isDone || /one job may be the cause/.test(pack ?? '')) return true;
      }
    }
    return false;
  };

  /** An ended job gets a receipt if it is in doubt and its record exists, and otherwise a fresh key if its advice names one. */
  async #repair(atS: number, note: (text: string) => void): Promise<void> {
    const { send } = this.#service;
    for (const seen of await this.list(atS)) {
      const { tenant, job, job_id, state, reason, in_doubt } = seen;
      const isErased = this.deeds.some((deed) => deed.does === 'erase' && deed.seen.job === job);
      if (!badEnds.includes(state) || reason === 'superseded' || isErased) continue;
      if (in_doubt && this.#hasRecord(job)) {
        note(`${describe(seen)}: receipt`);
        await this.#putReceipt(seen);
        continue;
      }
      const retries = this.#retries.get(job_id) ?? 0;
      if (state !== 'failed' || retries >= maxRetries) continue;
      const { items } = await send(tenant, 'GET', `/v1/batches/${seen.batch_id}/failures`);
      const requests = items.filter((group) => group.reason === reason).flatMap((group) => group.advised_requests);
      if (!requests.some(({ body }) => body.fresh_key)) continue;
      this.#retries.set(job_id, retries + 1);
      this.deeds.push({ does: 'retry', by: 'fresh_key', seen, isNamed: false });
      const { detail = '' } = await send(tenant, 'POST', `/v1/jobs/${job_id}/retry`, { fresh_key: true }, [409]);
      note(`${describe(seen)}: fresh_key ${detail}`);
    }
  }

  #hasRecord(job: number): boolean {
    return this.#records.some((each) => each.job === job && each.status === 'done');
  }

  async #putReceipt(seen: View & { tenant: string; idempotency_key: string }): Promise<void> {
    const path = `/v1/receipts/${encodeURIComponent(seen.idempotency_key)}`;
    this.deeds.push({ does: 'receipt', seen, isNamed: true });
    await this.#service.send(seen.tenant, 'PUT', path, { status: 200, body: { job: seen.job } });
  }

  async #applyFixes(atS: number, note: (text: string) => void): Promise<void> {
    const { send, store } = this.#service;
    await refreshSnapshot(store.database, null);
    for (const { kind, step, needs_action, title, advice, fix } of (await send(null, 'GET', '/admin/overview'))
      .problems) {
      if (kind === 'failed' && (step === 'search' || step === 'look_only')) await this.#repair(atS, note);
      if (!needs_action || fix === null) continue;
      note(`${title} ${advice} ${JSON.stringify(fix)}`);
      for (const seen of await this.list(atS)) this.deeds.push({ does: 'retry', seen, isNamed: false });
      await send(fix.headers?.['Sluice-Tenant'] ?? null, fix.method, fix.path, fix.body ?? undefined);
    }
  }

  /** A person who knows the API changes the entry, if the advice proposes it. */
  async #correctPacks(advice: string, atS: number): Promise<void> {
    const { api, packs } = this.#scenario;
    const status = /add (\d+) to split_on/.exec(advice)?.[1];
    let correction: Partial<Packs> | undefined;
    if (status && api.bulk === 'all or nothing') correction = { split_on: [Number(status)] };
    else if (api.slow && /lower max_items/.test(advice)) correction = { max_items: api.slow.above };
    if (correction === undefined) return;
    this.#scenario = { ...this.#scenario, packs: { ...packs!, ...correction } };
    await this.#putUpstream(atS);
  }

  #putUpstream(atS: number): Promise<unknown> {
    return this.#service.send(
      null,
      'PUT',
      '/admin/upstreams/api',
      upstreamOf(this.#scenario, settingAt(this.#scenario, atS)),
    );
  }
}

function bulkRequestOf({ does, by }: Act & { does: 'cancel' | 'retry' }, { batch_id }: { batch_id: string }) {
  const filter = { upstream: 'api' };
  if (by === 'batch') return { path: `/v1/batches/${batch_id}/${does}`, selects: (job) => job.batch_id === batch_id };
  if (does === 'cancel') return { path: '/v1/jobs/cancel', filter, selects: () => true };
  if (by === 'redrive')
    return {
      path: '/admin/dead-letter/redrive',
      filter,
      selects: ({ state }) => state === 'failed' || state === 'held',
    };
  return { path: '/v1/jobs/retry', filter: { state: 'cancelled' }, selects: ({ state }) => state === 'cancelled' };
}

export function describe({ job, state, reason, in_doubt }: View): string {
  return `job ${job} is ${state}${reason ? ` (${reason})` : ''}${in_doubt ? ' in doubt' : ''}`;
}
