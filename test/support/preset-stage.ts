/** Intake and a worker that send items with the definitions of a preset. Only the address is replaced. */
import { randomBytes } from 'node:crypto';
import type { Test } from 'tap';
import { Vault } from '../../src/engine/decisions/credentials/vault.ts';
import { putDefinition } from '../../src/features/definitions/manage-definitions.ts';
import { listPresets } from '../../src/features/definitions/presets.ts';
import { definitionDependencies } from './definitions.ts';
import { eventually } from './eventually.ts';
import { type Intake, type Item, useIntake } from './intake.ts';
import { startWorker } from './worker.ts';

/** Twilio's credentials have two parts. All other secrets are `token`. */
export const [account, token] = ['AC0123', 'token-of-the-test'];
const readSecret = (name: string) => (name === 'TWILIO_BASIC' ? btoa(`${account}:${token}`) : token);

export interface SentJob {
  readonly state: string;
  readonly attempts: ReadonlyArray<Readonly<Record<string, unknown>>>;
}

export interface PresetStage {
  readonly intake: Intake;
  /** Points an upstream of a preset at this address. `changes` replace fields of its definition. */
  define(upstream: string, url: string, changes?: object): Promise<void>;
  /** Gives the job when it has ended, is held, or has met the condition. */
  send(item: Item, until?: (job: SentJob) => boolean): Promise<SentJob>;
}

export async function usePresetStage(t: Test): Promise<PresetStage> {
  const presets = listPresets();
  const intake = await useIntake(t);
  const vault = new Vault([randomBytes(32)]);
  const worker = await startWorker(t, { connectionString: intake.connectionString, readSecret, vault, awake: true });
  const deps = {
    ...definitionDependencies(intake.database),
    vault,
    secrets: new Set(presets.flatMap((p) => p.secrets)),
  };
  const upstreams = new Map(presets.flatMap(({ definitions }) => Object.entries(definitions.upstreams)));
  /** Each definition gets a new name, so that no test meets the cooldown or the stopped lane of another. */
  const names = new Map<unknown, string>();
  let count = 0;
  return {
    intake,
    async define(upstream, url, changes) {
      const name = `${upstream}-${count++}`;
      names.set(upstream, name);
      const address = { base_url: url, allow_private_addresses: true };
      await putDefinition(deps, 'upstreams', name, { ...upstreams.get(upstream), ...address, ...changes });
    },
    async send(item, until = () => false) {
      const [verdict] = await intake.submit([
        { idempotency_key: `key-${count++}`, ...item, upstream: names.get(item.upstream) },
      ]);
      if (!verdict?.job_id) throw new Error(`the item was not accepted: ${JSON.stringify(verdict)}`);
      worker.wake();
      const read = async () => (await intake.get<SentJob>(`/v1/jobs/${verdict.job_id}`)).body;
      await eventually('the job', async () => {
        const job = await read();
        return ['succeeded', 'failed', 'held'].includes(job.state) || until(job);
      });
      return read();
    },
  };
}
