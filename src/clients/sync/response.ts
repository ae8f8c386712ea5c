/** What the sync reads from the status of any response, and how it quotes one. */

/** What some APIs answer for a missing record. Each counts only with `--gone-status`. */
export const goneStatuses = ['400', '403'] as const;
export type GoneStatus = (typeof goneStatuses)[number];

/** Whether the API says that it lacks the record, whatever a rule of the upstream says. */
export function saysMissing(status: number | null | undefined, goneStatus: GoneStatus | undefined): boolean {
  return status === 404 || status === 410 || String(status) === goneStatus;
}

/** Such as `404 Not Found`, without a full stop. Empty: both are unknown. */
export function describeResponse(status: number | null | undefined, message: string | null | undefined): string {
  return [status, message?.replace(/\.$/, '')].filter(Boolean).join(' ');
}
