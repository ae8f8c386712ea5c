/** Applies the config file at the start of the service. */

import { forgetDifferences } from '../engine/definitions/filed-definitions.ts';
import { applyConfigFile } from '../features/definitions/apply-config-file.ts';
import type { DefinitionDependencies } from '../features/definitions/change-definitions.ts';
import { ProblemError } from '../system/errors.ts';
import { openDefinitionsFile } from './definitions-file.ts';
import { StartError } from './start-error.ts';

/** Throws a StartError with a line per issue. @param path undefined: there is no file */
export async function applyDefinitionsFile(path: string | undefined, deps: DefinitionDependencies): Promise<void> {
  if (path === undefined) return forgetDifferences(deps.database);
  const { definitions, warnings, issueLines } = await openDefinitionsFile(path);
  for (const warning of warnings) deps.logger?.warn(warning);
  try {
    const report = await applyConfigFile(deps, definitions);
    deps.logger?.info({ file: path, ...report }, 'the config file is applied');
  } catch (error) {
    if (error instanceof ProblemError && error.errors.length > 0) {
      throw new StartError(issueLines(error.errors), { cause: error });
    }
    throw error;
  }
}
