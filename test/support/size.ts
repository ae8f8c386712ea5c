/**
 * The simulations have two sizes. CI runs the small one: a few fixed seeds, each seed that has found a fault, and short stories.
 * `npm run test:simulations` runs the full one.
 */
const isFullSize = process.env.FULL_SIZE === '1';

export function bySize<T>({ small, full }: { readonly small: T; readonly full: T }): T {
  return isFullSize ? full : small;
}

export function seedsUpTo(last: number): number[] {
  return Array.from({ length: last }, (_, nth) => nth + 1);
}
