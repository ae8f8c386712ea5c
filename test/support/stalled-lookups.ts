/** `dns.lookup` as libuv runs it: two lookups at a time, in their order. A name without a record keeps its thread. */
import { isIP } from 'node:net';
import { endOfTurn } from '../../src/system/clock.ts';
import type { Lookup } from '../../src/system/names/resolver.ts';

/** @param records for each name, its address or the code of its error. The test can change them. */
export function stalledLookups(records: Record<string, string>, threads = 2) {
  const waiting: Array<Parameters<Lookup>> = [];
  const running = new Set<Parameters<Lookup>>();
  const asked: string[] = [];

  function end(call: Parameters<Lookup>, record: string): void {
    const [hostname, , callback] = call;
    running.delete(call);
    startNext();
    if (isIP(record) !== 0) callback(null, [{ address: record, family: isIP(record) }]);
    else callback(Object.assign(new Error(`getaddrinfo ${record} ${hostname}`), { code: record, hostname }), []);
  }
  function startNext(): void {
    for (const call of waiting.splice(0, threads - running.size)) {
      running.add(call);
      const record = records[call[0]];
      if (record !== undefined) queueMicrotask(() => end(call, record));
    }
  }
  const lookup: Lookup = (...call) => {
    asked.push(call[0]);
    waiting.push(call);
    startNext();
  };
  return {
    lookup,
    records,
    asked,
    running: () => [...running].map(([hostname]) => hostname),
    /** Ends the lookups that hang, by default as `getaddrinfo` does when it gives up. */
    async endRunning(record = 'EAI_AGAIN'): Promise<void> {
      for (const call of [...running]) end(call, record);
      await endOfTurn();
    },
  };
}
