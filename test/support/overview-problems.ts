/** The problems of the service as the overview shows them, without a request. */
import { problemOf as findProblem } from '../../src/features/advice/obstacle-problems.ts';
import { showToOperator } from '../../src/features/advice/problem.ts';
import { findProblems as findAll } from '../../src/features/advice/service-problems.ts';

export const findProblems = (...facts: Parameters<typeof findAll>) => findAll(...facts).map(showToOperator);

export function problemOf(...facts: Parameters<typeof findProblem>) {
  const found = findProblem(...facts);
  return found && showToOperator(found);
}
