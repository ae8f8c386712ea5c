/** The embedded PostgreSQL cannot start. The message says what to do and is printed without a stack. */
export class EmbeddedError extends Error {
  override name = 'EmbeddedError';
}

/** Follows each advice to use another database, because a user may be in the middle of a file or a batch. */
export const newDatabaseRisk = 'A new database knows no earlier call, so a repeated submission is sent again';

/** @param reason one line */
export function unusableFolder(folder: string, reason: string, cause?: unknown): EmbeddedError {
  const remedy = /ENOSPC|EDQUOT|No space left|quota exceeded/.test(reason)
    ? 'free up space'
    : 'make it a writable folder';
  return new EmbeddedError(
    `the data folder ${folder} cannot be used (${reason}); ${remedy}, or move all of SLUICE_DATA_DIR (by default .sluice) and set that variable to the new place. ${newDatabaseRisk}`,
    { cause },
  );
}

const folderFailures =
  /No space left on device|quota exceeded|Read-only file system|Permission denied|has wrong ownership|has invalid permissions/;

/** Throws if the output of a program of PostgreSQL blames the folder. The programs run with LC_ALL=C, so they write English. */
export function refuseIfFolderFailed(folder: string, output: string): void {
  const line = output.split('\n').find((each) => folderFailures.test(each) && !each.includes('shared memory'));
  if (line !== undefined) throw unusableFolder(folder, line.replace(/^.*(?:FATAL|PANIC|error): +/, '').trim());
}
