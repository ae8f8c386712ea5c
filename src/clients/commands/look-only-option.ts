/** The flag that all retry commands share. */
import { Option } from 'commander';

export function lookOnlyOption(): Option {
  return new Option(
    '--look-only',
    'let "lookups" search for jobs in doubt; send a call only if its record is surely absent',
  );
}
