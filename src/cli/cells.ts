/** `sluice cells FILE`: which upstreams of a definitions file can move to a deployment with its own database. */

import { Command } from 'commander';
import { openDefinitionsFile } from '../config/definitions-file.ts';
import { loadSecrets } from '../config.ts';
import { rateLimitSchema } from '../engine/model/definitions/definitions.ts';
import { groupUpstreams, type UpstreamGroup } from '../features/cells/group-upstreams.ts';
import { StartError } from '../system/start-error.ts';
import { print } from '../system/terminal.ts';
import { findIssues } from './check.ts';

export function cellsCommand(): Command {
  return new Command('cells')
    .argument('<file>', 'JSON or YAML file, in the shape of SLUICE_CONFIG')
    .action(async (file: string) => {
      const { definitions, issueLines } = await openDefinitionsFile(file);
      const issues = findIssues(definitions, loadSecrets({}), { skipSecrets: true });
      if (issues.length > 0) throw new StartError(issueLines(issues));
      const { upstreams = {}, rate_limits = {} } = definitions as Record<string, Record<string, unknown>>;
      const limits = Object.entries(rate_limits).map(([name, limit]) => [name, rateLimitSchema.parse(limit)]);
      for (const group of groupUpstreams(Object.keys(upstreams), Object.fromEntries(limits))) {
        print(describeGroup(group));
      }
    });
}

/** `stripe, stripe-files (joined by stripe-total)`. */
function describeGroup({ upstreams, queues, limits }: UpstreamGroup): string {
  const members = [...upstreams, ...queues.map((queue) => `all jobs of the queue ${queue}`)];
  return members.length === 1 ? members.join() : `${members.join(', ')} (joined by ${limits.join(', ')})`;
}
