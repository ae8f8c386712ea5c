/**
 * Lets callers share reads, so that a thousand requests with the same arguments need two reads. A caller gets a value that was read
 * after its call, so no value is ever stale. If the read in progress fails, the callers behind it fail too.
 */

interface Line<T> {
  readonly current: Promise<T>;
  next?: Promise<T>;
}

export function jointReads<A extends string[], T>(read: (...args: A) => Promise<T>): (...args: A) => Promise<T> {
  const lines = new Map<string, Line<T>>();
  const start = (key: string, args: A): Promise<T> => {
    const line: Line<T> = { current: read(...args) };
    lines.set(key, line);
    line.current.then(
      () => line.next === undefined && lines.delete(key),
      () => lines.delete(key),
    );
    return line.current;
  };
  return (...args) => {
    const key = JSON.stringify(args);
    const line = lines.get(key);
    if (line === undefined) return start(key, args);
    line.next ??= line.current.then(() => start(key, args));
    return line.next;
  };
}
