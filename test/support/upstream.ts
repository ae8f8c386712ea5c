/**
 * The simulated upstream for tests: started on a free port, closed at the end of the test. In-process where the test wants to
 * wait on its log; in a process of its own where arrival times are judged.
 */
import { startUpstream, type Upstream, type UpstreamOptions } from '../../src/testing/practice-api/upstream.ts';
import type { UpstreamProcess } from '../../src/testing/practice-api/upstream-process.ts';
import { startUpstreamProcess } from './built.ts';
import type { Scope } from './scope.ts';

export type { Answer, FaultMix, Rule } from '../../src/testing/practice-api/answers.ts';
export type { ArrivedRequest, RequestLog } from '../../src/testing/practice-api/request-log.ts';
export type { Upstream, UpstreamOptions, UpstreamProcess };

export async function useUpstream(t: Scope, options: UpstreamOptions = {}): Promise<Upstream> {
  const upstream = await startUpstream(options);
  t.teardown(() => upstream.close());
  return upstream;
}

export async function useUpstreamProcess(t: Scope, options: UpstreamOptions = {}): Promise<UpstreamProcess> {
  const upstream = await startUpstreamProcess(options);
  t.teardown(() => upstream.close());
  return upstream;
}
