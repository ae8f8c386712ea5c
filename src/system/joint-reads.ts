/**
 * Lets callers share reads, so that a thousand requests for the same key need two reads. A caller gets a value that was read
 * after its call, so no value is ever stale. If the read in progress fails, the callers behind it fail too.
 */

interface Line<T> {
  readonly current: Promise<T>;
  next?: Promise<T>;
}

export function jointReads<T>(read: (key: string) => Promise<T>): (key: string) => Promise<T> {
  const lines = new Map<string, Line<T>>();
  const start = (key: string): Promise<T> => {
    const line: Line<T> = { current: read(key) };
    lines.set(key, line);
    line.current.then(
      () => line.next === undefined && lines.delete(key),
      () => lines.delete(key),
    );
    return line.current;
  };
  return (key) => {
    const line = lines.get(key);
    if (line === undefined) return start(key);
    line.next ??= line.current.then(() => start(key));
    return line.next;
  };
}
