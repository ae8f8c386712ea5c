/** The guide to an application shows the files that test/e2e/docs/application.test.ts runs. */
import t from 'tap';
import { readDocument } from '../../support/documents.ts';

t.test('the guide shows the main files of the example, unchanged', async (t) => {
  const shown = readDocument('docs/guides/application.md').matchAll(/This is `([\w.]+)`:\n\n```\w+\n(.*?)^```$/gms);
  const names = ['sluice.yaml', 'schema.sql', 'store.mjs', 'reader.mjs'];
  t.strictSame(
    Object.fromEntries([...shown].map(([, name, text]) => [name, text])),
    Object.fromEntries(names.map((name) => [name, readDocument(`examples/contacts/${name}`)])),
  );
});
