/** Compose passes on only the variables that its file names. It would ignore any other setting in `.env` without a word. */
import t from 'tap';
import { parse } from 'yaml';
import { schema } from '../../../src/config/variables.ts';
import { loadConfig } from '../../../src/config.ts';
import { readDocument } from '../../support/documents.ts';

/** The file fixes the database and the roles, mounts no folder, and runs no tests. */
const notPassed = ['SLUICE_CONFIG', 'SLUICE_DATA_DIR', 'SLUICE_DIRECT_URL', 'SLUICE_FAULT_POINTS', 'SLUICE_ROLES'];

t.test('docker-compose.yml passes on each setting of the service', async (t) => {
  const { environment } = parse(readDocument('docker-compose.yml')).services['sluice-1'];
  const settings = Object.keys(schema.shape).filter((name) => name.startsWith('SLUICE_'));
  t.ok(settings.includes('SLUICE_ERASE_AFTER_DAYS'));
  t.strictSame(
    settings.filter((name) => !(name in environment) && !notPassed.includes(name)),
    [],
  );
});

t.test("the guide's compose.yaml passes on all of .env", async (t) => {
  const [, text] = /```yaml\n(services:.*?)```/s.exec(readDocument('docs/guides/deployment.md'))!;
  t.equal(parse(text!).services.sluice.env_file, '.env');
});

t.test('a start with SLUICE_ERASE_AFTER_DAYS=0 warns that it erases at once', async (t) => {
  t.match(loadConfig({ SLUICE_ERASE_AFTER_DAYS: '0' }).warnings.join(), /SLUICE_ERASE_AFTER_DAYS: 0 erases/);
  t.strictSame(loadConfig({ SLUICE_ERASE_AFTER_DAYS: '1' }).warnings, []);
});
