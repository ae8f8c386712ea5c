/** The options that describe the requests of a drawn API, with the mistakes that a person has not yet corrected. */
import type { ListSetting, Mistake, Setting } from './draw.ts';
import { senderHeader } from './model-api.ts';

/** An export often calls its own key `id`, although the API has a member of that name. */
export function keyColumnOf({ mistakes }: Setting): string {
  return mistakes.includes('takes the id for the key') ? 'id' : 'sku';
}

export function requestOptions(setting: Setting, mistakes: ReadonlySet<Mistake>): string[] {
  const { upserts, updateMethod, deletes } = setting;
  const key = keyColumnOf(setting);
  return [
    ...['--key-column', key],
    ...(upserts ? ['--record-path', '/products/{sku}'] : ['--path', '/products', '--id', '/product/id', '--id', '/id']),
    ...['--update-method', updateMethod, '--header', `${senderHeader}: {${key}}`],
    ...bodyOptions(setting, key, mistakes),
    ...(deletes ? ['--delete', ...deleteOptions(setting)] : []),
    ...(setting.list === undefined ? [] : [...listOptions(setting.list, mistakes), ...keyOptions(key, mistakes)]),
  ];
}

function keyOptions(key: string, mistakes: ReadonlySet<Mistake>): string[] {
  if (mistakes.has('takes the title for the key')) return ['--list-key', '/title'];
  return key === 'sku' || mistakes.has('takes the id for the key') ? [] : ['--list-key', '/sku'];
}

function listOptions({ paging, pageSize }: ListSetting, mistakes: ReadonlySet<Mistake>): string[] {
  if (mistakes.has('counts pages from 1')) return ['--list', `/products?limit=${pageSize}&page={page}`];
  if (mistakes.has('expects a Link')) return ['--list', `/products?limit=${pageSize}`, '--next', 'link'];
  if (mistakes.has('overlooks a cap')) return ['--list', '/products?limit=1000', '--next', 'none'];
  const [query, ...next] = {
    link: ['', '--next', 'link'],
    url: ['', '--next', '/next'],
    page: ['&page={page}'],
    'page-1': ['&page={page-1}'],
    offset: ['&offset={offset}'],
    'offset+1': ['&start={offset+1}'],
    cursor: ['&after={cursor}', '--next', '/next'],
    last_id: ['&after={last_id}'],
    none: ['', '--next', 'none'],
  }[paging];
  return ['--list', `/products?limit=${pageSize}${query}`, ...next];
}

function bodyOptions({ createBody, deletion }: Setting, key: string, mistakes: ReadonlySet<Mistake>): string[] {
  // At an API that archives, an update must also restore its record.
  const update = `{"sku":"{${key}}","title":"{title}"${deletion === 'DELETE' ? '' : ',"archived":false'}}`;
  switch (createBody) {
    case 'as an update':
      return deletion === 'DELETE' && key === 'sku' ? [] : ['--body', update];
    case 'with a password': {
      const create = `{"sku":"{${key}}","title":"{title}","password":"{password}"}`;
      return ['--body', create, ...(mistakes.has('updates the password') ? [] : ['--update-body', update])];
    }
    case 'without the title':
      return ['--body', `{"sku":"{${key}}"}`, '--update-body', update];
  }
}

function deleteOptions({ deletion, upserts }: Setting): string[] {
  switch (deletion) {
    case 'DELETE':
      return [];
    case 'archives by PATCH':
      return ['--delete-method', 'PATCH', '--delete-body', '{"archived":true}'];
    case 'archives by POST':
      return ['--delete-method', 'POST', '--delete-path', `/products/{${upserts ? 'sku' : 'api_id'}}/archive`];
  }
}
