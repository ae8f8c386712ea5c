/** An error as a sentence. The worker for tables uses it too, so it knows no page. */
import { SluiceConnectionError, SluiceError } from '../library/errors.ts';

export function problemText(error: Error): string {
  if (error instanceof SluiceError) {
    const { detail, errors } = error.problem;
    return [detail, ...errors.map(({ message }) => message).filter((message) => !detail.includes(message))].join('; ');
  }
  if (error instanceof SluiceConnectionError || error.name === 'TimeoutError') {
    return 'Sluice does not answer. Check that the service runs and that this machine can reach it.';
  }
  return error.message;
}
