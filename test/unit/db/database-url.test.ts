import t from 'tap';
import { completeDatabaseUrl, readDatabaseUrl } from '../../../src/db/database-url.ts';
import { strictly } from '../../support/patterns.ts';

t.test('URLs that libpq accepts', async (t) => {
  const usual = { name: 'db', port: 5432 };
  const cases: ReadonlyArray<[string, ReturnType<typeof readDatabaseUrl>]> = [
    ['postgresql://', { hosts: [{ name: undefined, port: 5432 }], parameters: {} }],
    ['postgres://db', { hosts: [usual], parameters: { host: 'db' } }],
    [
      'postgresql://me:p%40%2Fss@db:6432/jobs?sslmode=require',
      {
        hosts: [{ name: 'db', port: 6432 }],
        parameters: { user: 'me', password: 'p@/ss', host: 'db', port: '6432', dbname: 'jobs', sslmode: 'require' },
      },
    ],
    [
      'postgresql://one:1,two,[::1]:3/jobs',
      {
        hosts: [
          { name: 'one', port: 1 },
          { name: 'two', port: 5432 },
          { name: '::1', port: 3 },
        ],
        parameters: { host: 'one,two,::1', port: '1,,3', dbname: 'jobs' },
      },
    ],
    [
      'postgresql://%2Fvar%2Frun/jobs',
      { hosts: [{ name: '/var/run', port: 5432 }], parameters: { host: '/var/run', dbname: 'jobs' } },
    ],
    [
      'postgresql:///jobs?host=/tmp&port=5433&ssl=true&keepalives=1',
      {
        hosts: [{ name: '/tmp', port: 5433 }],
        parameters: { dbname: 'jobs', host: '/tmp', port: '5433', sslmode: 'require', keepalives: '1' } as object,
      },
    ],
  ];
  for (const [url, target] of cases) t.match(readDatabaseUrl(url), strictly(target), url);
});

t.test('URLs that libpq refuses, or that Sluice would not follow', async (t) => {
  for (const [url, message] of [
    ['mysql://db', /^must be a URL like/],
    ['postgresql://me:p/ss@db/jobs', /%2F/],
    ['postgresql://db:0/jobs', /ports from 1/],
    ['postgresql://me:100%@db/jobs', /%25/],
    ['postgresql://db/jobs?sslmod=require', /has the parameter sslmod, /],
    ['postgresql://db/jobs?sslmode=yes', /must be one of disable, allow, prefer/],
    ['postgresql://a,b,c/jobs?port=1,2', /one port, or as many ports as hosts/],
  ] as const) {
    t.throws(() => readDatabaseUrl(url), { message }, url);
  }
});

t.test('variables stand in for what the URL leaves out, and for nothing else', async (t) => {
  const environment = { PGHOST: 'other', PGUSER: 'me', PGPASSWORD: 'a&b', PGSSLMODE: 'disable', PGAPPNAME: '' };
  const { hosts, parameters } = readDatabaseUrl(completeDatabaseUrl('postgresql://db/jobs', environment));
  t.same(hosts, [{ name: 'db', port: 5432 }]);
  t.match(parameters, strictly({ user: 'me', password: 'a&b', sslmode: 'disable', application_name: undefined }));
  t.equal(completeDatabaseUrl('postgresql://db/jobs', {}), 'postgresql://db/jobs');
  t.throws(() => completeDatabaseUrl('postgresql://db', { PGSSLMODE: 'yes' }), { message: /sslmode/ });
});

t.test('settings that would switch off TLS unnoticed are refused', async (t) => {
  const mixed = 'postgresql:///jobs?host=/tmp,db.example.com';
  t.throws(() => readDatabaseUrl(`${mixed}&sslmode=verify-full`), { message: /must not mix sockets/ });
  t.equal(readDatabaseUrl(`${mixed}&sslmode=disable`).hosts.length, 2);
  t.throws(() => completeDatabaseUrl('postgresql://db', { PGSERVICE: 'production' }), { message: /PGSERVICE/ });
});

t.test('an @ in the password is refused, and the message has no part of the URL', async (t) => {
  const message = /^must have @ in the user name or password as %40, \/ as %2F, and \? as %3F$/;
  for (const login of ['me:se@word', 'me@corp:word', 'me:a@b?word', 'me:a@b?word=c', 'me:a@b:c,d']) {
    t.throws(() => readDatabaseUrl(`postgresql://${login}@db:5432/jobs`), { message }, login);
  }
  const { parameters } = readDatabaseUrl('postgresql://me:a%40b@db/jobs@eu?user=me@corp&host=/run/pg@16/socket');
  t.has(parameters, { password: 'a@b', dbname: 'jobs@eu', user: 'me@corp', host: '/run/pg@16/socket' });
});

t.test('the folder of a socket may have a plain @', async (t) => {
  const { hosts } = readDatabaseUrl('postgresql://me@%2Fopt%2Fpostgresql@16/jobs');
  t.same(hosts, [{ name: '/opt/postgresql@16', port: 5432 }]);
});

t.test('the name of a database may have a plain @, as in libpq', async (t) => {
  for (const dbname of ['jobs@eu', 'jobs@eu:1', 'jobs@eu/1']) {
    t.has(readDatabaseUrl(`postgresql://me:word@db/${dbname}`).parameters, { dbname });
  }
});
