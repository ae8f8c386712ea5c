/** The largest value of SLUICE_CONCURRENCY. Each slot can hold a socket, and counts of running jobs read them all. */
export const maxSlots = 10_000;
