/** Runs a judge on many stories, and prints each failure and the totals. */
import type { Claims } from '../../../support/claims.ts';
import { inScope } from '../../../support/scope.ts';
import { openService, type Played, type Service } from './story.ts';

export interface Judged extends Played {
  readonly complaints: readonly string[];
}

/** Returns how many have passed. A single scenario also prints its steps. */
export async function judgeStories<S extends { readonly seed: number }>(
  store: Claims,
  scenarios: readonly S[],
  judge: (service: Service, scenario: S) => Promise<Judged>,
): Promise<number> {
  const totals: Record<string, number> = {};
  let passed = 0;
  await inScope(async (scope) => {
    const service = await openService(scope, store);
    const startMs = performance.now();
    for (const [nth, scenario] of scenarios.entries()) {
      const { complaints, results, trace } = await judge(service, scenario).catch((cause) => {
        throw new Error(`seed ${scenario.seed} has ended with an error`, { cause });
      });
      if (scenarios.length === 1) console.log([JSON.stringify(scenario), ...trace].join('\n'));
      if (complaints.length === 0) passed += 1;
      else console.log(`seed ${scenario.seed}, ${complaints.slice(0, 3).join('; ')}`);
      for (const kind of kindsOfResults({ results })) totals[kind] = (totals[kind] ?? 0) + 1;
      if ((nth + 1) % 100 !== 0 && nth + 1 !== scenarios.length) continue;
      const tookS = Math.round((performance.now() - startMs) / 1000);
      console.log(`${passed} of ${nth + 1} seeds passed in ${tookS} s: ${JSON.stringify(totals)}`);
    }
  });
  return passed;
}

/** The evidence of each success, and the state of each other result. */
export function kindsOfResults({ results }: Pick<Played, 'results'>): string[] {
  return [...results.values()].flat().map(({ state, evidence }) => (state === 'succeeded' && evidence) || state);
}
