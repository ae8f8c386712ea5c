/**
 * `npm run acceptance -- NAME [--dist PATH]`: shows whether a build keeps working under one of the everyday conditions that
 * used to stop it. PATH is the `dist` folder of the build (default: this checkout's, which must be built). Prints each criterion
 * with its figure, and exits with 1 if one failed. Real services, a durable PostgreSQL and the books of the simulated upstream.
 * `--keys`: partition keys of a batch (many-keys). `--previous`: root of a checkout of another version in which `npm ci` was run
 * (upgrade, speed, call-rate, run-again; default: the previous version). `--waiting`, `--pinned` (seconds), `--runs`: shorter or longer runs of speed.
 * `--slots`: of each replica. `--server`: URL of the PostgreSQL server to test (databases). `--jobs`, `--restarts`: jobs that wait,
 * and restarts meanwhile (upgrade). `--minutes`: length of attack. `--failovers`: how often the primary is killed (failover).
 * For run-growth, `--jobs` is the number of rows in the smaller table. `--kills`: in each half of kills-without-keys.
 * `--only`: parts of live, with commas between them.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { load } from '../../bench/results.ts';
import { onStage } from '../../bench/stage.ts';
import { buildPreviousVersion } from '../releases/previous-version.ts';
import { accountSizes } from './account-sizes.ts';
import { answers } from './answers.ts';
import { apis } from './apis.ts';
import { attack } from './attack.ts';
import { badJob } from './bad-job.ts';
import { callRate } from './call-rate.ts';
import { cells } from './cells.ts';
import { databases } from './databases.ts';
import { distantDatabase } from './distant-database.ts';
import { djangoOauth } from './django-oauth.ts';
import { failover } from './failover.ts';
import { fairShares } from './fair-shares.ts';
import { fifoCost } from './fifo-cost.ts';
import { gitea } from './gitea.ts';
import { killsWithoutKeys } from './kills-without-keys.ts';
import { libreOffice } from './libreoffice.ts';
import { live } from './live/live.ts';
import { manyAccounts } from './many-accounts.ts';
import { manyKeys } from './many-keys.ts';
import { oauth } from './oauth.ts';
import { overload } from './overload.ts';
import { runAgain } from './run-again.ts';
import { runGrowth } from './run-growth.ts';
import { runKills } from './run-kills.ts';
import { runNginx } from './run-nginx.ts';
import { runPace } from './run-pace.ts';
import { type Condition, Scene } from './scene.ts';
import { smallHeap } from './small-heap.ts';
import { speed } from './speed.ts';
import { tableUpload } from './table-upload.ts';
import { tokenQuota } from './token-quota.ts';
import { troubledAccounts } from './troubled-accounts.ts';
import { upgrade } from './upgrade.ts';
import { workerSlots } from './worker-slots.ts';

const conditions: Readonly<Record<string, Condition>> = {
  'many-keys': manyKeys,
  'distant-database': distantDatabase,
  overload,
  attack,
  'small-heap': smallHeap,
  'bad-job': badJob,
  answers,
  apis,
  'fair-shares': fairShares,
  'fifo-cost': fifoCost,
  'token-quota': tokenQuota,
  'worker-slots': workerSlots,
  oauth,
  'django-oauth': djangoOauth,
  'many-accounts': manyAccounts,
  'account-sizes': accountSizes,
  'troubled-accounts': troubledAccounts,
  upgrade,
  databases,
  failover,
  cells,
  speed,
  'call-rate': callRate,
  'kills-without-keys': killsWithoutKeys,
  gitea,
  'run-nginx': runNginx,
  'run-kills': runKills,
  'run-again': runAgain,
  'run-growth': runGrowth,
  'run-pace': runPace,
  'table-upload': tableUpload,
  libreoffice: libreOffice,
  live,
};

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    dist: { type: 'string' },
    previous: { type: 'string' },
    keys: { type: 'string', default: '10000' },
    waiting: { type: 'string', default: '200000' },
    pinned: { type: 'string', default: '180' },
    runs: { type: 'string', default: '3' },
    slots: { type: 'string' },
    only: { type: 'string' },
    server: { type: 'string' },
    jobs: { type: 'string', default: '20000' },
    restarts: { type: 'string', default: '10' },
    minutes: { type: 'string', default: '3' },
    kills: { type: 'string', default: '20' },
    failovers: { type: 'string', default: '10' },
  },
});
const condition = conditions[positionals[0] ?? ''];
if (condition === undefined) throw new Error(`name one of ${Object.keys(conditions).join(', ')}`);

/** A million jobs that wait take long to submit, and each failover a minute; the others are over within 10 minutes. */
const longestMinutes = condition === speed || condition === failover ? 60 : 15 + Number(values.minutes);
let failed = true;
await onStage(longestMinutes, async (stage) => {
  if (values.dist !== undefined) stage.dist = resolve(values.dist);
  const scene = new Scene(stage);
  console.log(`${positionals[0]}, ${stage.dist}, load ${load()}`);
  await condition(scene, {
    previous: () => (values.previous === undefined ? buildPreviousVersion(stage.folder) : resolve(values.previous)),
    keys: Number(values.keys),
    waiting: Number(values.waiting),
    pinned: Number(values.pinned),
    runs: Number(values.runs),
    slots: values.slots === undefined ? undefined : Number(values.slots),
    server: values.server,
    only: values.only?.split(','),
    jobs: Number(values.jobs),
    restarts: Number(values.restarts),
    minutes: Number(values.minutes),
    kills: Number(values.kills),
    failovers: Number(values.failovers),
  });
  failed = scene.failed;
});
// A client may still be trying to bring a batch to a service that is gone.
process.exit(failed ? 1 : 0);
