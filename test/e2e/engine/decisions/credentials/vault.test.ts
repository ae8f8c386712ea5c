/** Keys, sealed values and their rotation. */
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { loadConfig } from '../../../../../src/config.ts';
import { inTransaction } from '../../../../../src/db/transaction.ts';
import { keyIdOf, Vault } from '../../../../../src/engine/decisions/credentials/vault.ts';
import { withKeyFile } from '../../../../../src/engine/io/credentials/keys.ts';
import { reencrypt } from '../../../../../src/engine/io/credentials/reencrypt.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { containing } from '../../../../support/patterns.ts';
import { newKey, recordingServer, useVault } from '../../../../support/vault-api.ts';

const place = { upstream: 'api', partitionKey: 'a' };
const [oldKey, youngKey] = [newKey(), newKey()];

t.test('a value opens with its key at its place, and nowhere else', async (t) => {
  const vault = new Vault([oldKey]);
  const sealed = vault.seal('pässword', place);
  t.equal(new Vault([youngKey, oldKey]).open(sealed, place), 'pässword');
  t.notSame(vault.seal('pässword', place), sealed, 'each value has its own nonce');
  t.equal(vault.open(sealed, { upstream: 'ap', partitionKey: 'ia' }), undefined);
  t.equal(new Vault([youngKey]).open(sealed, place), undefined);
  t.match(new Vault([youngKey]).whyClosed(sealed), containing(`lacks their key (id ${keyIdOf(sealed)})`));
  const changed = [...sealed.keys()].flatMap((at) => [
    sealed.subarray(0, at),
    Buffer.from(sealed.map((byte, n) => (n === at ? byte ^ 1 : byte))),
  ]);
  t.ok(changed.every((value) => vault.open(value, place) === undefined));
});

t.test('keys come from the variable or its file, and an error does not repeat them', async (t) => {
  const list = `${youngKey.toString('base64')}, ${oldKey.toString('base64')}`;
  const file = join(t.testdir({ keys: `${list}\n` }), 'keys');
  t.same(loadConfig({ SLUICE_ENCRYPTION_KEYS: list }).encryptionKeys, [youngKey, oldKey]);
  t.same(loadConfig({ SLUICE_ENCRYPTION_KEYS_FILE: file }).encryptionKeys, [youngKey, oldKey]);
  for (const wrong of ['', oldKey.toString('hex'), oldKey.toString('base64', 1)]) {
    const message = /^SLUICE_ENCRYPTION_KEYS: must be a comma list of keys, [^"]*; key 3 is not$/;
    t.throws(() => loadConfig({ SLUICE_ENCRYPTION_KEYS: `${list},${wrong}` }), { message });
  }
});

t.test('processes that start at once share one key file, which still decrypts when keys are given', async (t) => {
  const folder = t.testdir();
  const path = join(folder, 'encryption-key');
  t.same(await withKeyFile([youngKey], folder), [youngKey]);
  t.same(await readdir(folder), [], 'given keys need no file');
  const found = await Promise.all(Array.from({ length: 8 }, () => withKeyFile([], folder)));
  const key = Buffer.from(await readFile(path, 'utf8'), 'base64');
  t.same(found, Array(8).fill([key]));
  t.same(await readdir(folder), ['encryption-key']);
  t.equal((await stat(path)).mode & 0o777, 0o600);
  t.same(await withKeyFile([youngKey], folder), [youngKey, key]);
  await writeFile(path, 'damaged');
  t.match(await withKeyFile([], folder), /encryption-key: must be .* restore the file from a backup$/);
});

t.test('the version of credentials grows only when a PUT changes them', async (t) => {
  const { grant, url } = await recordingServer(t);
  const { putApi, putAccount, database } = await useVault(t, url);
  await putApi();
  const versions: unknown[] = [];
  for (const params of [{ a: '1', b: '2' }, { b: '2', a: '1' }, { a: '2' }]) {
    await putAccount('a', { credentials: { ...grant, params } });
    versions.push(...(await database.query('select credentials_version as n from sluice.accounts')));
  }
  t.same(versions, [{ n: 1 }, { n: 1 }, { n: 2 }]);
});

t.test('after reencrypt, the new key alone opens credentials and tokens', async (t) => {
  const server = await recordingServer(t);
  const api = await useVault(t, server.url, new Vault([oldKey]));
  const { database } = api;
  await api.putApi({ credentials: { type: 'header', value: 'Bearer of-the-upstream' } });
  await api.putAccount('a', { credentials: server.grant });
  const first = await api.work();
  await api.reach('succeeded', await api.add(['a']));
  await first.drain(1_000);
  const keys = Array.from({ length: 450 }, (_, n) => `many-${n}`);
  await database.query(
    `insert into sluice.accounts (upstream, partition_key, credentials) select 'api', * from unnest($1::text[], $2::bytea[])`,
    [keys, keys.map((partitionKey) => api.vault.seal('{}', { upstream: 'api', partitionKey }))],
  );

  const young = new Vault([youngKey]);
  const both = new Vault([youngKey, oldKey]);
  const keyId = keyIdOf(api.vault.labels[0]!);
  t.same(await reencrypt(database, young, systemClock), { sealed: 0, left: [{ keyId, values: 454, isKnown: false }] });
  await inTransaction(database, async (client) => {
    await client.query('select from sluice.tokens for update');
    const left = [{ keyId, values: 2, isKnown: true }];
    t.same(await reencrypt(database, both, systemClock), { sealed: 452, left }, 'it does not wait for a refresh');
  });
  t.same(await reencrypt(database, both, systemClock), { sealed: 2, left: [] });

  await api.work({ vault: young });
  await api.reach('succeeded', await api.add(['a']));
  await api.reach('succeeded', await api.add([null]));
  await database.query('update sluice.tokens set access_token = null');
  await api.reach('succeeded', await api.add(['a']));
  t.same(
    server.calls.map(({ headers }) => headers.authorization),
    ['access-token-1', 'access-token-1', 'of-the-upstream', 'access-token-2'].map((token) => `Bearer ${token}`),
  );
  t.same(server.refreshed, ['refresh-token-0', 'refresh-token-1']);
});
