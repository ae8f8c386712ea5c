/** Names a batch in a suggested command. Without its tenant, the command would not find the batch. */
export function batchArguments(batchId: string, { tenant }: { readonly tenant?: string | undefined }): string {
  return tenant === undefined ? batchId : `${batchId} --tenant ${tenant}`;
}
