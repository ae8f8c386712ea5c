/**
 * If no connection is idle, pg's pool opens one, and the caller waits for that one even if others become free. Opening takes
 * several round trips: 0.4 s in a busy process, and longer with a distant database.
 */
import type pg from 'pg';

/** The connection from `connect`, or one that becomes idle earlier. The one that arrives second goes back to the pool. */
export function firstFree(pool: pg.Pool, connect: () => Promise<pg.PoolClient>): Promise<pg.PoolClient> {
  const hasIdle = () => pool.idleCount > pool.waitingCount;
  if (hasIdle()) return connect();
  return new Promise((resolve, reject) => {
    let waiting = true;
    const ask = async () => {
      try {
        const client = await connect();
        if (waiting) resolve(client);
        else client.release();
      } catch (error) {
        reject(error);
      }
      waiting = false;
      pool.off('release', onRelease);
    };
    // The pool sends this event just before the connection becomes idle.
    const onRelease = () => queueMicrotask(() => waiting && hasIdle() && ask());
    pool.on('release', onRelease);
    void ask();
  });
}
