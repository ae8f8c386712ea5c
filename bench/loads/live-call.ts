/** One live call to a service that `startFleet` has started. */
import { adminKey } from './scene.ts';

export const withKey = { authorization: `Bearer ${adminKey}` } as const;

/** Returns the status. null: the caller has lost its connection. @param path begins with the name of the upstream */
export async function liveCall(serviceUrl: string, path: string): Promise<number | null> {
  try {
    const response = await fetch(`${serviceUrl}/gateway/${path}`, {
      method: 'POST',
      headers: withKey,
      body: '{}',
    });
    await response.arrayBuffer();
    return response.status;
  } catch {
    return null;
  }
}

export function atOnce<T>(count: number, work: (index: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => work(index)));
}
