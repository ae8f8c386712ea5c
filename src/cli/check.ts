/** `sluice check FILE`: reports all errors in a configuration file. Needs no database and no running service. */

import { Command } from 'commander';
import { openDefinitionsFile } from '../config/definitions-file.ts';
import { loadSecrets } from '../config.ts';
import { below, checkConfigFile } from '../engine/decisions/definitions/check-config-file.ts';
import { definitionKinds } from '../engine/decisions/definitions/check-definition.ts';
import type { CheckOptions } from '../engine/decisions/definitions/check-upstream.ts';
import { expandVariables, type Variables } from '../engine/decisions/definitions/expand-variables.ts';
import { findMissingPaces } from '../engine/decisions/definitions/missing-paces.ts';
import { repeatRisk } from '../engine/decisions/outcome/doubts/effect.ts';
import { rateLimitSchema, upstreamSchema } from '../engine/model/definitions/definitions.ts';
import { retryForSeconds } from '../engine/model/definitions/retry-time.ts';
import { soundFields } from '../engine/model/definitions/sound-fields.ts';
import { describeTries, inWords, withDefaults } from '../features/definitions/retry-warnings.ts';
import { findWarnings, type WarningOptions } from '../features/definitions/warnings.ts';
import type { Issue } from '../system/errors.ts';
import { methods } from '../system/job-values.ts';
import { membersOf } from '../system/json/members.ts';
import { StartError } from '../system/start-error.ts';
import { print } from '../system/terminal.ts';

export function checkCommand(): Command {
  return new Command('check')
    .argument('<file>', 'JSON or YAML file, in the shape of SLUICE_CONFIG')
    .option('--skip-secrets', 'do not read secrets, and accept variables that are not set, for example in CI')
    .addHelpText(
      'after',
      '\nEnvironment:\n  SLUICE_SECRETS  names of environment variables that definitions may use; each one used must be set',
    )
    .action(async (file: string, { skipSecrets = false }: { skipSecrets?: boolean }) => {
      const { definitions, warnings, issueLines, lineAbout } = await openDefinitionsFile(file);
      const environment = loadSecrets();
      const issues = findIssues(definitions, environment, { skipSecrets });
      if (issues.length > 0) throw new StartError(issueLines(issues));
      print(warnings, 'stderr');
      const expanded = expandVariables(definitions, environment).definitions;
      for (const { pointer = '', message } of warningsOfFile(expanded, skipSecrets ? {} : environment)) {
        print(lineAbout(pointer, `warning: ${message}`), 'stderr');
      }
      const { upstreams = {} } = definitions as { upstreams?: object };
      // On stderr, because programs compare stdout.
      for (const [name, upstream] of Object.entries(upstreams)) {
        const notes = [describeTries(upstream), ...describeKeyLife(upstream), ...describeDoubts(upstream)];
        print(
          notes.map((note) => `${file}: ${name} ${note}`),
          'stderr',
        );
      }
      print(`${file}: no faults`);
    });
}

function warningsOfFile(file: unknown, options: WarningOptions): Issue[] {
  const entriesOf = (byName: unknown) => Object.entries(membersOf(byName));
  const even = entriesOf(membersOf(file).upstreams).filter(([, given]) => membersOf(given).pace === 'even');
  const limits = entriesOf(membersOf(file).rate_limits).flatMap(([name, given]) => {
    const { data } = rateLimitSchema.safeParse(given);
    return data === undefined ? [] : [[name, data] as const];
  });
  const missingPaces = findMissingPaces(
    even.map(([name]) => ({ name })),
    new Map(limits),
  );
  const ofDefinitions = definitionKinds.flatMap((kind) =>
    entriesOf(membersOf(file)[kind]).flatMap(([name, given]) =>
      below([kind, name], findWarnings(kind, given, { ...options, missingPaces: missingPaces.get(`${kind}/${name}`) })),
    ),
  );
  const ofAccounts = entriesOf(membersOf(file).accounts).flatMap(([upstream, accounts]) =>
    entriesOf(accounts).flatMap(([key, given]) => below(['accounts', upstream, key], findWarnings('accounts', given))),
  );
  return [...ofDefinitions, ...ofAccounts];
}

/** The methods whose repeats `key_ttl_s` ends before `for_s` does. */
export function describeKeyLife(written: unknown): string[] {
  const upstream = withDefaults(written);
  const firstSentAgeMs = retryForSeconds(upstream) * 1000;
  // A pattern matches itself.
  const path = upstream.resend_paths?.[0] ?? '/';
  const bound = methods.filter((method) => repeatRisk({ method, path, firstSentAgeMs }, upstream) === 'key_expired');
  if (bound.length === 0) return [];
  const calls = new Intl.ListFormat('en-GB', { type: 'disjunction' }).format(bound);
  return [`repeats a ${calls} that the API may have handled for only ${inWords(upstream.key_ttl_s)} (key_ttl_s)`];
}

/** What happens to a create whose response is lost, where `lookups` could do better. */
export function describeDoubts(written: unknown): string[] {
  const { idempotency_header, on_unknown, resend_paths, lookups = [] } = soundFields(upstreamSchema, written);
  const notes = lookups
    .filter(({ absent_after_s }) => absent_after_s === undefined)
    .map(
      ({ method, path }) => `holds ${method} ${path} if its lookup finds no record, because it has no absent_after_s`,
    );
  if (idempotency_header !== null || lookups.length > 0 || on_unknown === 'resend') return notes;
  const exception = resend_paths !== undefined && on_unknown !== 'hold' ? ', except at its resend_paths' : '';
  return [
    `holds a POST whose response is lost for a person${exception}. To let Sluice search for its record instead, add "lookups"`,
  ];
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
