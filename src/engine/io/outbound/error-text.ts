/** The error as a sentence, with its code for searches. */
export function errorText(error: Error): string {
  const { code } = error as NodeJS.ErrnoException;
  // Several addresses, each with its own failure, come as one error without a message of its own.
  const parts = error instanceof AggregateError ? error.errors.map((one: Error) => one.message) : [];
  const message = error.message !== '' ? error.message : parts.join('; ');
  return code === undefined || message.includes(code) ? message : `${message} (${code})`;
}
