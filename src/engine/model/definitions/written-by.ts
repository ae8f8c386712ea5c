/** Who has written an account. An isolated account gets nothing of its upstream (upstream-of-account.ts). */

/** `both`: an operator has since changed its values. The account stays isolated, because it can still have texts of the application. */
export type WrittenBy = 'application' | 'both';

export interface Written {
  /** undefined or null: only operators have written it. */
  readonly writtenBy?: WrittenBy | null | undefined;
}

export function isIsolated(account: Written | undefined): boolean {
  return account?.writtenBy != null;
}
