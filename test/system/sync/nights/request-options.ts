/** The options that describe the requests of a drawn API. */
import type { ListSetting, Setting } from './draw.ts';
import { senderHeader } from './model-api.ts';

export function requestOptions(setting: Setting): string[] {
  const { upserts, updateMethod, deletes } = setting;
  return [
    ...(upserts ? ['--record-path', '/products/{sku}'] : ['--path', '/products', '--id', '/product/id', '--id', '/id']),
    ...['--update-method', updateMethod, '--header', `${senderHeader}: {sku}`],
    ...bodyOptions(setting),
    ...(deletes ? ['--delete', ...deleteOptions(setting)] : []),
    ...(setting.list === undefined ? [] : listOptions(setting.list)),
  ];
}

function listOptions({ paging, pageSize }: ListSetting): string[] {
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

function bodyOptions({ createBody, deletion }: Setting): string[] {
  // At an API that archives, an update must also restore its record.
  const update = `{"sku":"{sku}","title":"{title}"${deletion === 'DELETE' ? '' : ',"archived":false'}}`;
  switch (createBody) {
    case 'as an update':
      return deletion === 'DELETE' ? [] : ['--body', update];
    case 'with a password':
      return ['--body', '{"sku":"{sku}","title":"{title}","password":"{password}"}', '--update-body', update];
    case 'without the title':
      return ['--body', '{"sku":"{sku}"}', '--update-body', update];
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
