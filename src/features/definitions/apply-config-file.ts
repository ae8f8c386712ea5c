/**
 * Applies a config file, completely or not at all, and never undoes a change by an operator unless the file has a higher
 * revision. A definition counts as changed if it is not what it was when it last agreed with the file. Comparing the values
 * also finds changes by earlier releases. Replicas that start at once take turns.
 */
import { checkDefinitions, definitionKinds } from '../../engine/definitions/check-definitions.ts';
import type { DefinitionKind } from '../../engine/definitions/definitions.ts';
import {
  compareDefinitions,
  type Difference,
  describeDifference,
  remedyOf,
} from '../../engine/definitions/difference.ts';
import type { Actor } from '../../engine/definitions/pauses.ts';
import { asRead, readAllStored, type Stored } from '../../engine/definitions/stored-definitions.ts';
import { resumeLanesOfUpstream } from '../../engine/stopped-lanes.ts';
import { ProblemError } from '../../system/errors.ts';
import { change, type DefinitionDependencies, parse, readCoveredNames, write } from './change-definitions.ts';
import { differenceOf, type Filed, readFiled, releaseOthers, writeFiled } from './filed-definitions.ts';

/** The changed and the unchanged definitions of a config file, as JSON pointers. */
export interface FileReport {
  readonly created: string[];
  readonly overwritten: string[];
  readonly kept: string[];
}

type ConfigFile = { revision?: number } & Partial<Record<DefinitionKind, Record<string, unknown>>>;

const actor: Actor = { by: 'config file', reason: null };

/**
 * Logs a warning for each kept definition that differs from the file. Throws ProblemError `invalid_definition` with every
 * error and its JSON pointer.
 */
export async function applyConfigFile(deps: DefinitionDependencies, json: unknown): Promise<FileReport> {
  const { report, differences, editedUpstreams } = await change(deps, async (client, reach) => {
    const file = json as ConfigFile;
    const known = await readCoveredNames(client, Object.values(file?.rate_limits ?? {}));
    const faults = checkDefinitions(json, known, { secrets: deps.secrets });
    if (faults.length > 0) {
      throw new ProblemError('invalid_definition', 'the config file has faults', { errors: faults });
    }
    const report: FileReport = { created: [], overwritten: [], kept: [] };
    const differences: Difference[] = [];
    const editedUpstreams: string[] = [];
    for (const kind of definitionKinds) {
      const names = Object.keys(file[kind] ?? {});
      const allStored = new Map((await readAllStored(client, kind, names)).map((each) => [each.name, each]));
      const allFiled = await readFiled(client, kind, names);
      for (const [name, definition] of Object.entries(file[kind] ?? {})) {
        const [before, filed] = [allStored.get(name), allFiled.get(name)];
        const wanted = asRead(kind, parse({}, kind, name, definition, before));
        const revision = Math.max(file.revision ?? 0, (before ?? filed)?.revision ?? 0);
        const found = differenceOf(kind, { name, wanted, revision }, before);
        const fate = fateOf(kind, file.revision, before, filed, found !== null);
        report[fate].push(`/${kind}/${name}`);
        if (fate !== 'kept') {
          await write(client, reach, kind, name, parse(deps, kind, name, definition, before), before, revision, actor);
        }
        if (fate === 'overwritten' && kind === 'upstreams' && found !== null) editedUpstreams.push(name);
        const difference = fate === 'kept' ? found : null;
        if (difference !== null) differences.push(difference);
        const agreed = difference === null ? wanted : (filed?.agreed ?? null);
        const row = { kind, name, agreed, wanted, revision, difference };
        if (!areEqual(row, filed)) await writeFiled(client, row);
      }
      await releaseOthers(client, kind, names);
    }
    return { report, differences, editedUpstreams };
  });
  // The new definition may correct the cause of a stop.
  for (const name of editedUpstreams) await resumeLanesOfUpstream(deps.database, name);
  for (const each of differences) {
    const { kind, name, fields } = each;
    deps.logger?.warn(
      { definition: `/${kind}/${name}`, difference: describeDifference(each), fields, remedy: remedyOf(each) },
      'the config file differs from a definition that is kept',
    );
  }
  return report;
}

/** @param revision of the file; undefined: it has none */
function fateOf(
  kind: DefinitionKind,
  revision: number | undefined,
  stored: Stored | undefined,
  filed: Filed | undefined,
  differs: boolean,
): keyof FileReport {
  if (stored === undefined) {
    const staysDeleted = filed?.wanted != null && (revision ?? 0) <= filed.revision;
    return staysDeleted ? 'kept' : 'created';
  }
  // The queue `default` of a new database has the revision -1, so every file overwrites it.
  if (stored.revision < (revision ?? 0)) return 'overwritten';
  const isUntouched = filed?.agreed != null && areEqual(asRead(kind, filed.agreed), stored.definition);
  return revision === undefined && differs && isUntouched ? 'overwritten' : 'kept';
}

function areEqual(a: unknown, b: unknown): boolean {
  return compareDefinitions(a, b).length === 0;
}
