/** `sluice check FILE`: reports all errors in a configuration file. Needs no database and no running service. */

import { Command } from 'commander';
import { loadSecrets } from '../config.ts';
import {
  checkConfigFile,
  omitsIdempotencyHeader,
  omitsPer,
  omittedHeaderWarning,
  omittedPerWarning,
} from '../engine/definitions/check-definitions.ts';
import type { CheckOptions } from '../engine/definitions/check-upstream.ts';
import { expandVariables, type Variables } from '../engine/definitions/expand-variables.ts';
import type { Issue } from '../system/errors.ts';
import { print } from '../system/terminal.ts';
import { openDefinitionsFile } from './definitions-file.ts';
import { StartError } from './start-error.ts';

export function checkCommand(): Command {
  return new Command('check')
    .description('check a configuration file; prints one line per error and exits with 1 if there are any')
    .argument('<file>', 'JSON or YAML file, in the shape of SLUICE_CONFIG')
    .option('--skip-secrets', 'do not read secrets, and accept variables that are not set, for example in CI')
    .addHelpText(
      'after',
      '\nEnvironment:\n  SLUICE_SECRETS  names of environment variables that definitions may use; each one used must be set',
    )
    .action(async (file: string, { skipSecrets = false }: { skipSecrets?: boolean }) => {
      const { definitions, warnings, issueLines, lineAbout } = await openDefinitionsFile(file);
      const issues = findIssues(definitions, loadSecrets(), { skipSecrets });
      if (issues.length > 0) throw new StartError(issueLines(issues));
      print(warnings, 'stderr');
      const { upstreams = {}, rate_limits = {} } = definitions as { upstreams?: object; rate_limits?: object };
      for (const [name, upstream] of Object.entries(upstreams)) {
        if (!omitsIdempotencyHeader(upstream)) continue;
        print(lineAbout(`/upstreams/${name}/idempotency_header`, `warning: ${omittedHeaderWarning}`), 'stderr');
      }
      for (const [name, limit] of Object.entries(rate_limits)) {
        if (omitsPer(limit)) print(lineAbout(`/rate_limits/${name}/per`, `warning: ${omittedPerWarning}`), 'stderr');
      }
      print(`${file}: no faults`);
    });
}

export function findIssues(
  written: unknown,
  environment: Variables & CheckOptions,
  { skipSecrets }: { skipSecrets: boolean },
): Issue[] {
  const { definitions, issues } = expandVariables(written, environment);
  if (!skipSecrets) return [...issues, ...checkConfigFile(definitions, environment)];
  const { secrets } = environment;
  return [
    ...issues.filter(({ code }) => code !== 'missing_environment_variable'),
    // Without SLUICE_SECRETS, the allowed names are not known either.
    ...checkConfigFile(definitions, { secrets }).filter(
      ({ code }) => secrets.size > 0 || code !== 'secret_not_allowed',
    ),
  ];
}
