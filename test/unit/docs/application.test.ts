/** The guide to an application shows the files that test/e2e/docs/application.test.ts runs. */
import t from 'tap';
import { readDocument } from '../../support/documents.ts';

t.test('the guide shows the main files of the example or their cores, unchanged', async (t) => {
  const block = /This is (?:the core of \[)?`([\w.]+)`[^\n]*:\n\n```\w+\n(.*?)^```$/gms;
  const shown = [...readDocument('docs/guides/application.md').matchAll(block)];
  t.strictSame(
    shown.map(([, name]) => name),
    ['sluice.yaml', 'schema.sql', 'store.mjs', 'reader.mjs'],
  );
  for (const [, name, text] of shown) t.ok(readDocument(`examples/contacts/${name}`).includes(text!), name);
});
