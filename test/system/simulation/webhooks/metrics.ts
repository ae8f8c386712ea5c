/** Reads a scrape of /metrics. test/system/real/alerts.test.ts tests the alerts themselves. */
import { readDocument } from '../../../support/documents.ts';

const ticketKinds = /alert: SluiceStandstill.*?kind!~"(.*?)"/s.exec(readDocument('deploy/alerts.yml'))[1].split('|');

/** The kinds of problems for which SluiceStandstill pages if they last. */
export function pagingKinds(metrics: string): string[] {
  const ofAccounts = readSeries(metrics, 'sluice_account_problems');
  return Object.entries(readSeries(metrics, 'sluice_problems'))
    .filter(([kind, count]) => count > (ofAccounts[kind] ?? 0) && !ticketKinds.includes(kind))
    .map(([kind]) => kind);
}

export function countUnfinished(metrics: string): number {
  const { ready, scheduled, running, held } = readSeries(metrics, 'sluice_jobs');
  return ready + scheduled + running + held;
}

/** By the value of the only label. */
function readSeries(metrics: string, name: string): Record<string, number> {
  const lines = metrics.matchAll(new RegExp(`^${name}\\{\\w+="(\\w+)"\\} (.+)$`, 'gm'));
  return Object.fromEntries([...lines].map(([, label, value]) => [label, Number(value)]));
}
