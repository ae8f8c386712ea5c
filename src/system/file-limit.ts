/** The largest file that is stored with a batch: 32 MiB. The dashboard checks it before it sends a row. */
export const largestFileBytes = 32 * 1_048_576;
