/**
 * Which page is open. The address is in the part after `#`, so that the service has one page to serve:
 * `#/limits/stripe?partition_key=acct_1`.
 */

import { signal } from '@preact/signals';
import { percentDecoded } from '../../system/request/percent-decoded.ts';

export interface Route {
  readonly page: string;
  readonly id: string | undefined;
  readonly query: Readonly<Record<string, string>>;
}

export const route = signal(parse(location.hash));

/** The open page has a form with changes that are not saved. */
export const hasUnsaved = signal(false);

addEventListener('hashchange', ({ oldURL }) => {
  if (hasUnsaved.value && !confirm('Leave this page, and lose your changes?')) history.pushState(null, '', oldURL);
  else route.value = parse(location.hash);
});

addEventListener('beforeunload', (event) => {
  if (hasUnsaved.value) event.preventDefault();
});

/** Undefined parameters are left out. */
export function link(
  page: string,
  id?: string | null,
  query: Readonly<Record<string, string | undefined | null>> = {},
): string {
  const given = Object.entries(query).filter((entry): entry is [string, string] => entry[1] != null);
  const parameters = new URLSearchParams(given).toString();
  return `#/${page}${id == null ? '' : `/${encodeURIComponent(id)}`}${parameters === '' ? '' : `?${parameters}`}`;
}

function parse(hash: string): Route {
  const [path = '', parameters] = hash.replace(/^#\/?/, '').split(/\?(.*)/s);
  const [page = '', id] = path.split('/');
  return { page, id: id && percentDecoded(id), query: Object.fromEntries(new URLSearchParams(parameters)) };
}
