/**
 * The planner's settings for statements whose plan must stay good. Sluice's tables are empty one minute and have a million rows the
 * next, so their statistics are often wrong, and a session keeps a plan that was made for an empty table. These settings leave the
 * planner only the plans that do not depend on a table's size.
 *
 * A function in `sql/` names them in its header, as in `set sluice.plan = 'lookups generic'`. They also hold for the functions that it
 * calls. docs/internals/architecture.md explains the other idioms that steer the planner.
 */

type Settings = Readonly<Record<string, string>>;

const indexes = { enable_seqscan: 'off', jit: 'off' };

const plans = {
  /** Every table is read through an index. The cost of a forbidden scan must not start the compiler. */
  indexes,
  /** Also, a join looks up each row. A hash or merge join would read a whole index, with all its dead entries. */
  lookups: { ...indexes, enable_hashjoin: 'off', enable_mergejoin: 'off' },
  /** A join reads two long ranges side by side, in the order of their indexes. */
  merges: {
    ...indexes,
    enable_mergejoin: 'on',
    enable_hashjoin: 'off',
    enable_nestloop: 'off',
    enable_bitmapscan: 'off',
  },
  /** Each session plans a statement once, and not for each set of values. */
  generic: { plan_cache_mode: 'force_generic_plan' },
  /** A bitmap scan cannot stop early, and does not mark dead entries, so each scan reads them again. */
  no_bitmaps: { enable_bitmapscan: 'off' },
  /** For a GIN index, which has no other scans. */
  bitmaps: { enable_bitmapscan: 'on' },
  /** An index gives the order, so a `limit` ends the scan. */
  no_sorts: { enable_sort: 'off' },
  /** Both sides of a join are large. */
  no_loops: { enable_nestloop: 'off' },
} satisfies Record<string, Settings>;

type Plan = keyof typeof plans;

/** Replaces each `set sluice.plan = '…'` by the settings that it names. */
export function expandPlans(sql: string): string {
  return sql.replace(/set sluice\.plan = '([^']*)'/g, (_, names: string) =>
    settingsOf(names.split(' '))
      .map(([name, value]) => `set ${name} = ${value}`)
      .join(' '),
  );
}

/** A statement that makes these settings for the rest of its transaction. */
export function selectPlan(...names: readonly Plan[]): string {
  const calls = settingsOf(names).map(([name, value]) => `set_config('${name}', '${value}', true)`);
  return `select concat(${calls.join(', ')})`;
}

function settingsOf(names: readonly string[]): Array<[name: string, value: string]> {
  return names.flatMap((name) => {
    if (!Object.hasOwn(plans, name)) throw new Error(`sql/ names the unknown plan "${name}"; see src/db/plans.ts`);
    return Object.entries(plans[name as Plan]);
  });
}
