/** The items of a batch that have no job, in the same words on the command line and in the dashboard. */

/** `2 rejected, 1 in conflict`. Empty: every item has a job. */
export function refusedWords(
  { rejected, conflict }: { readonly rejected: number; readonly conflict: number },
  format: (count: number) => string = String,
): string {
  const parts = [rejected > 0 && `${format(rejected)} rejected`, conflict > 0 && `${format(conflict)} in conflict`];
  return parts.filter((part) => part !== false).join(', ');
}
