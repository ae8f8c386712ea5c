/**
 * Shows the OpenAPI document with Swagger UI, which `reference.html` loads before this script. Only this page has the group
 * of first requests: generated clients name their classes after the tags, so the document keeps its own.
 */
const firstGroup = { name: 'start here', description: 'The five requests, in order' };
const firstRequests = ['putUpstream', 'putRateLimit', 'submitBatch', 'getBatch', 'getRateWindow'];

globalThis.SwaggerUIBundle({
  url: 'openapi.json',
  dom_id: '#reference',
  deepLinking: true,
  validatorUrl: null,
  filter: true,
  operationsSorter: (a, b) => rankOf(a) - rankOf(b),
  plugins: [
    () => ({
      statePlugins: { spec: { wrapActions: { updateJsonSpec: (update) => (spec) => update(withFirstGroup(spec)) } } },
      fn: { opsFilter: search },
      wrapComponents: { FilterContainer: searchField, operations: withEmptyNotice },
    }),
  ],
});

function withFirstGroup(spec) {
  const copy = structuredClone(spec);
  copy.tags.unshift(firstGroup);
  for (const operation of Object.values(copy.paths).flatMap(Object.values)) {
    if (firstRequests.includes(operation.operationId)) operation.tags.unshift(firstGroup.name);
  }
  return copy;
}

/** In each group, the other operations follow in the order of the document. */
function rankOf(entry) {
  const index = firstRequests.indexOf(entry.getIn(['operation', 'operationId']));
  return index === -1 ? firstRequests.length : index;
}

/** Keeps the operations that have each word in their method, path, summary or group. */
function search(groups, phrase) {
  const words = phrase.toLowerCase().split(/\s+/);
  const matches = (entry, group) => {
    const text = [entry.get('method'), entry.get('path'), entry.getIn(['operation', 'summary']), group].join(' ');
    // A reader need not know the name of a path's parameter.
    const plain = (each) => each.toLowerCase().replaceAll(/\{\w*\}?/g, '{}');
    return words.every((word) => plain(text).includes(plain(word)));
  };
  return groups
    .delete(firstGroup.name)
    .map((group, name) => group.update('operations', (entries) => entries.filter((entry) => matches(entry, name))))
    .filter((group) => group.get('operations').size > 0);
}

/** Swagger UI's own field says that it filters by tag. */
function searchField(_original, { React, layoutActions }) {
  const label = 'Search by path, method or summary';
  const onChange = ({ target }) => layoutActions.updateFilter(target.value.trim());
  const input = React.createElement('input', { type: 'search', placeholder: label, 'aria-label': label, onChange });
  return () => React.createElement('div', { className: 'wrapper search' }, input);
}

/** Swagger UI would say that the document has no operations. */
function withEmptyNotice(Original, { React, specSelectors }) {
  return (props) =>
    specSelectors.taggedOperations().size === 0
      ? React.createElement('p', { role: 'status' }, 'No operation matches the search.')
      : React.createElement(Original, props);
}
