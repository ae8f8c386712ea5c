/** Lists of rules that differ in what they say about a 5xx. */
import * as fc from 'fast-check';
import { meanings } from '../../src/engine/model/definitions/rule.ts';
import { seed } from './seed.ts';

const oneOf = fc.constantFrom;
const conditions = [{ header: { 'x-busy': '1' } }, { body: { '/busy': true } }, { contains: 'locked' }];
const rule = fc
  .tuple(
    oneOf({}, {}, { method: 'PUT' }, { method: ['POST', 'PATCH'] }),
    oneOf({}, { status: 500 }, { status: '5xx' }, { status: [502, '4xx'] }),
    oneOf({}, {}, ...conditions),
    fc.oneof(
      oneOf({ then: 'retry' }, { then: 'retry', retry_after: 1, retry_after_ms: 1 }),
      oneOf(...meanings.map((then) => ({ then })), { then: 'follow', follow: {} }),
    ),
  )
  .map((parts) => Object.assign({}, ...parts));

export const drawRules = (numRuns: number) => fc.sample(fc.array(rule, { maxLength: 4 }), { seed, numRuns });
