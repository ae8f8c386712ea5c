/**
 * Refuses a table of POSTs whose rows have no ids. January's and February's payments both have the row `rent,400`. That
 * can be one payment that was exported twice, or two payments, and only the user knows which.
 */
import { quoted } from '../../../system/errors.ts';
import { matchPath } from '../../../system/request/match-path.ts';
import { FileError } from '../../../system/text-file/file-error.ts';
import { option, sentence } from '../../../system/text-file/sentence.ts';
import type { SluiceClient } from '../../library/index.ts';
import { unlessUnreadable } from '../expected-errors.ts';
import { comparedMethod } from '../submission/submission.ts';
import type { Calls } from './calls.ts';
import { idWarnings } from './id-warnings.ts';

/** The fields of an upstream that say which POSTs create nothing, as in the preset of a model. */
export interface RepeatSettings {
  readonly resend_paths?: readonly string[] | undefined;
  readonly on_unknown?: string | null | undefined;
}

const maxNamedColumns = 10;

/** The dashboard asks a question instead of showing this error. */
export class IdRefusal extends FileError {}

/** Throws a FileError. @param readSettings undefined: they are not known */
export async function requireIds(calls: Calls, readSettings: () => Promise<RepeatSettings | undefined>): Promise<void> {
  const { options, keyCells, uniqueColumns } = calls;
  if (options === undefined || keyCells !== undefined || options.mergeEqual) return;
  if (comparedMethod(options.method ?? 'POST', options.updates) !== 'POST') return;
  const { resend_paths = [], on_unknown } = (await readSettings()) ?? {};
  const path = options.path ?? options.defaultPath!;
  if (on_unknown !== 'hold' && resend_paths.some((pattern) => matchPath(pattern, path) !== null)) return;
  throw idRefusal(await uniqueColumns!(), calls);
}

/** undefined: the API key may not read the upstream, or the service does not answer. */
export function readRepeatSettings(
  client: SluiceClient,
  upstream: string,
  signal: AbortSignal,
): Promise<RepeatSettings | undefined> {
  return client
    .call<RepeatSettings>('GET', `/admin/upstreams/${encodeURIComponent(upstream)}`, { signal })
    .catch(unlessUnreadable);
}

function idRefusal(unique: readonly string[], { unit }: Calls): FileError {
  const names = unique.slice(0, maxNamedColumns).map(quoted).join(', ');
  return new IdRefusal([
    sentence`Each POST needs an id, by which a later run knows that it was sent. Name its column with ${option('--key-column')}, or several columns that make the id together`,
    unique.length > 0
      ? `These columns have another value in each ${unit}: ${names}${unique.length > maxNamedColumns ? ', …' : ''}`
      : `No single column has another value in each ${unit}, so name several, or add one`,
    ...Object.values(idWarnings(unit)),
    sentence`If these POSTs update records, say so with ${option('--updates')}. Nothing was sent`,
  ]);
}
