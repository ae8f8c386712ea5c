/**
 * The files in `deploy`, the Dockerfile and `docker-compose.yml` fit together and fit the code. Needs
 * promtool, haproxy and kubectl.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { parse, parseAllDocuments } from 'yaml';
import { loadConfig } from '../../../src/config.ts';
import { currentUrl } from '../../../src/db/database-url.ts';
import { counters, gauges, histograms } from '../../../src/system/metrics.ts';
import { parser } from '../../../tools/exports/promql.ts';
import { readDocument, section } from '../../support/documents.ts';
import { containing, strictly } from '../../support/patterns.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const read = (path: string) => readFileSync(root + path, 'utf8');
// biome-ignore lint/suspicious/noExplicitAny: documents of other programs.
const yaml = (path: string): any => parse(read(path), { merge: true });

const known = new Set([
  ...Object.keys({ ...counters, ...gauges }),
  ...Object.keys(histograms).flatMap((name) => ['_bucket', '_sum', '_count'].map((end) => name + end)),
  // Of Prometheus itself, and of the library.
  ...['up', 'nodejs_eventloop_lag_p99_seconds'],
]);

/** Names of metrics in an expression that do not exist; its text, if it cannot be read. */
function strangers(expression: string): string[] {
  const found: string[] = [];
  parser.parse(expression).iterate({
    enter({ name, from, to }) {
      const text = expression.slice(from, to);
      if (name === '⚠') found.push(expression);
      if (name === 'Identifier' && !known.has(text)) found.push(text);
    },
  });
  return found;
}

t.test('docs/reference/operations.md explains every metric, with its labels', async (t) => {
  const explained = [
    ...section(readDocument('docs/reference/operations.md'), '## Metrics').matchAll(/`(sluice_\w+)(?:\{([\w,]+)\})?`/g),
  ];
  const described = Object.entries({ ...counters, ...histograms, ...gauges });
  t.same(
    explained.map(([, name, labels = '']) => `${name} ${labels}`).sort(),
    described.map(([name, metric]) => `${name} ${('labels' in metric ? metric.labels : []).join()}`).sort(),
  );
});

t.test('alerts and panels ask for metrics that exist', async (t) => {
  t.same(strangers('sum(sluice_jobz) > 0'), ['sluice_jobz'], 'a wrong name is found');
  t.not(strangers('sum(sluice_jobs').length, 0, 'a broken expression is found');
  const rules = yaml('deploy/alerts.yml').groups[0].rules as Array<{
    alert: string;
    expr: string;
    annotations: { runbook: string };
  }>;
  t.equal(rules.length, 8);
  for (const { alert, expr, annotations } of rules) {
    t.same(strangers(expr), [], alert);
    t.match(annotations.runbook, /^docs\/reference\/troubleshooting\.md#./, `${alert} has a runbook`);
  }
  const { panels } = JSON.parse(read('deploy/grafana/dashboard.json'));
  const targets = panels.flatMap((panel: { targets?: Array<{ expr: string }> }) => panel.targets ?? []);
  t.ok(targets.length >= 16);
  for (const { expr } of targets) t.same(strangers(expr.replaceAll('$__rate_interval', '1m')), [], expr);
});

t.test('each alert fires in its incident', async (t) => {
  const run = (...args: string[]) => execFileSync('promtool', args, { cwd: `${root}deploy`, encoding: 'utf8' });
  t.match(run('test', 'rules', 'alerts.test.yml'), containing('SUCCESS'));
  t.match(run('check', 'config', '--syntax-only', 'prometheus.yml'), containing('SUCCESS'));
});

t.test('HAProxy accepts the configuration for cells', async (t) => {
  const folder = t.testdir({
    'haproxy.cfg': read('deploy/cells/haproxy.cfg').replaceAll(/sluice-\d\d:/g, '127.0.0.1:'),
    'upstreams.map': read('deploy/cells/upstreams.map'),
  });
  const { status, stderr } = spawnSync('haproxy', ['-c', '-C', folder, '-f', 'haproxy.cfg'], { encoding: 'utf8' });
  t.equal(status, 0, stderr);
});

t.test('docker-compose.yml names files that exist and variables that the service takes', async (t) => {
  const { services, volumes, secrets } = yaml('docker-compose.yml');
  for (const [name, service] of Object.entries<Record<string, never>>(services)) {
    t.equal(service.restart, 'unless-stopped', name);
    for (const volume of (service.volumes ?? []) as string[]) {
      const [from = ''] = volume.split(':');
      t.ok(from.startsWith('./') ? existsSync(root + from) : from in volumes, `${name}: ${from}`);
    }
    for (const secret of (service.secrets ?? []) as string[]) t.ok(secret in secrets, secret);
  }
  const replicas = Object.keys(services).filter((name) => name.startsWith('sluice-'));
  t.same(
    replicas.filter((name) => 'image' in services[name]),
    [],
    'no two builds write one tag',
  );
  t.same(
    yaml('deploy/prometheus.yml').scrape_configs[0].static_configs[0].targets,
    replicas.map((name) => `${name}:3000`),
  );
  const given = { POSTGRES_PASSWORD: 'abc123', SLUICE_ADMIN_KEY: 'k'.repeat(32), LOG_LEVEL: 'info' };
  const fill = (text: string) =>
    text.replace(/\$\{(\w+)(?::[?-].*?)?\}/g, (_all, name: string) => (given as Record<string, string>)[name] ?? '');
  const environment = Object.fromEntries(
    // Compose leaves out a variable without a value unless it is set.
    Object.entries<string | null>(services['sluice-1'].environment).flatMap(([name, value]) =>
      value === null ? [] : [[name, fill(value)]],
    ),
  );
  const config = loadConfig({ ...environment, HOST: '0.0.0.0' });
  t.match(config, strictly({ databaseUrl: 'postgresql://sluice:abc123@postgres:5432/sluice', warnings: [] }));
});

t.test('the Dockerfile copies what the build context has, and runs as a numeric user', async (t) => {
  const lines = read('Dockerfile').replaceAll('\\\n', ' ').split('\n');
  const context = read('.dockerignore')
    .split('\n')
    .filter((line) => line.startsWith('!'))
    .map((line) => line.slice(1));
  const copies = lines.filter((line) => /^COPY (?!--from)/.test(line)).flatMap((line) => line.split(' ').slice(1, -1));
  t.ok(copies.length > 5);
  for (const path of copies) t.ok(existsSync(root + path) && context.includes(path), path);
  t.match(lines.filter((line) => line.startsWith('USER ')).join(), /^USER \d+:\d+$/);
});

// biome-ignore lint/suspicious/noExplicitAny: documents of other programs; the next test checks their types.
type Manifest = any;
const manifests = (name: string): Manifest[] =>
  parseAllDocuments(read(`deploy/kubernetes/${name}`), { merge: true }).map((document) => document.toJS());
const kustomization = yaml('deploy/kubernetes/kustomization.yaml');
/** With the file that users turn on. */
const resourceFiles: string[] = [...kustomization.resources, 'live.yaml'];
const resources: Manifest[] = resourceFiles.flatMap(manifests);
const ofKind = (kind: string) => resources.filter((resource) => resource.kind === kind);

/** What TypeScript finds wrong with resources as objects of the types that Kubernetes publishes, unknown fields included. */
function typeErrors(checked: Manifest[], file: string): string {
  const lines = checked.map(
    (resource, index) =>
      `import type { ${resource.kind} as T${index} } from '${join(root, 'tools/node_modules/kubernetes-types')}/${resource.apiVersion.replace(/^v/, 'core/v')}';` +
      `export const r${index}: T${index} = ${JSON.stringify(resource)};`,
  );
  writeFileSync(file, lines.join('\n'));
  const options =
    '--ignoreConfig --noEmit --strict --skipLibCheck --module esnext --moduleResolution bundler --target es2023'.split(
      ' ',
    );
  return spawnSync(process.execPath, ['node_modules/typescript/bin/tsc', ...options, file], {
    cwd: root,
    // Without the loaders of the test runner.
    env: { ...process.env, NODE_OPTIONS: '' },
  }).stdout.toString();
}

t.test('the Kubernetes resources have only fields that Kubernetes knows', async (t) => {
  const file = `${t.testdir()}/resources.ts`;
  const wrong = { apiVersion: 'v1', kind: 'Service', spec: { selektor: {} } };
  t.match(typeErrors([wrong], file), /"selektor"/);
  t.equal(typeErrors(resources, file), '');
});

t.test('the Kubernetes resources fit each other, the image and the service', async (t) => {
  const separate = ['alerts-header.yaml', 'database.yaml', 'kustomization.yaml', 'monitoring.yaml'];
  t.same(readdirSync(`${root}deploy/kubernetes`).sort(), [...resourceFiles, ...separate].sort());
  const image = read('Dockerfile');
  const [database] = manifests('database.yaml');
  const [monitor] = manifests('monitoring.yaml');
  const { literals, name: settings } = kustomization.configMapGenerator[0];
  const [autoscaler] = ofKind('HorizontalPodAutoscaler');
  let connections = 0;

  const roles: Record<string, string> = { 'sluice-api': 'api', 'sluice-worker': 'worker', 'sluice-live': 'api,worker' };
  t.same(
    ofKind('Deployment').map(({ metadata }) => metadata.name),
    Object.keys(roles),
  );
  for (const { metadata, spec } of ofKind('Deployment')) {
    const { metadata: labelled, spec: pod } = spec.template;
    const [container] = pod.containers;
    t.same([spec.selector.matchLabels, labelled.labels], [metadata.labels, metadata.labels]);
    t.same(
      ofKind('PodDisruptionBudget').filter((budget) => budget.metadata.name === metadata.name)[0].spec.selector,
      spec.selector,
    );
    t.match(labelled.labels, strictly(monitor.spec.selector.matchLabels));
    t.equal(labelled.labels[monitor.spec.jobLabel], yaml('deploy/prometheus.yml').scrape_configs[0].job_name);
    // Prometheus writes the name of a pod's label with underscores.
    const [copied] = monitor.spec.podTargetLabels as string[];
    const left = new RegExp(`${copied!.replace(/\W/g, '_')}!~"(.*?)"`).exec(read('deploy/alerts.yml'))![1]!.split('|');
    t.equal(left.includes(labelled.labels[copied!]), metadata.name !== 'sluice-api', 'SluiceNoData watches the API');
    t.equal(container.image, kustomization.images[0].name);
    t.match(image, containing(`USER ${pod.securityContext.runAsUser}:${pod.securityContext.runAsGroup}\n`));
    t.match(image, containing(` PORT=${container.ports[0].containerPort}\n`));
    const { startupProbe, livenessProbe, readinessProbe } = container;
    t.same(
      [startupProbe, livenessProbe, readinessProbe].map((probe) => probe.httpGet),
      ['/livez', '/livez', '/readyz'].map((path) => ({ path, port: container.ports[0].name })),
    );

    // The files that the secrets become, with the keys of `kubectl create secret` and of CloudNativePG.
    const [own, ofDatabase] = pod.volumes[0].projected.sources;
    const [, secret = '', key = ''] = /secret generic (\S+) --from-literal=([\w-]+)=/.exec(
      read('deploy/kubernetes/kustomization.yaml'),
    ) as string[];
    t.same([own.secret.name, ofDatabase.secret.name], [secret, `${database.metadata.name}-app`]);
    t.same(monitor.spec.podMetricsEndpoints[0].authorization.credentials, { name: secret, key });
    const [{ path }] = ofDatabase.secret.items;
    const folder = t.testdir({ [key]: 'k'.repeat(32), [path]: `postgresql://app:x@${database.metadata.name}-rw/app` });
    t.same(container.envFrom, [{ configMapRef: { name: settings } }]);
    const environment = Object.fromEntries([
      ...literals.map((literal: string) => literal.replace(container.volumeMounts[0].mountPath, folder).split('=')),
      ...container.env.map(({ name, value }: { name: string; value: string }) => [name, value]),
    ]);
    const config = loadConfig({ ...environment, HOST: '0.0.0.0' });
    t.match(config, strictly({ adminKey: /^k+$/, warnings: [] }));
    t.match(currentUrl(config.databaseUrl), /@postgres-rw/);
    t.equal([...config.roles].join(), roles[metadata.name]);
    t.ok(config.leaseSeconds > 30, 'longer than a failover');

    const hookSeconds = Number(container.lifecycle?.preStop.exec.command[1] ?? 0);
    t.ok(pod.terminationGracePeriodSeconds >= hookSeconds + config.shutdownSeconds + 15, 'the process can drain');
    // A quarter more during an update, and one more connection for notifications and one for the start.
    connections += Math.ceil((spec.replicas ?? autoscaler.spec.maxReplicas) * 1.25) * (config.poolMax + 2);
    const { metric, target } = autoscaler.spec.metrics[0].pods;
    t.ok(known.has(metric.name) && Number(target.averageValue) < config.concurrency);
  }
  t.ok(connections < Number(database.spec.postgresql.parameters.max_connections) - 20, `${connections} connections`);

  const [api, worker, live] = ofKind('Deployment');
  t.strictSame(
    ofKind('Service').map(({ spec }) => [spec.selector, spec.ports[0].targetPort]),
    [api, live].map(({ metadata, spec }) => [metadata.labels, spec.template.spec.containers[0].ports[0].name]),
  );
  t.match(autoscaler.spec.scaleTargetRef, strictly({ kind: worker.kind, name: worker.metadata.name }));
  t.notOk('replicas' in worker.spec, 'an update does not undo the autoscaler');
});

t.test('kubectl renders the kustomization, with live calls turned on', async (t) => {
  const folder = t.testdir({
    ...Object.fromEntries(resourceFiles.map((name) => [name, read(`deploy/kubernetes/${name}`)])),
    'kustomization.yaml': read('deploy/kubernetes/kustomization.yaml').replace('# - live.yaml', '- live.yaml'),
  });
  const rendered = execFileSync('kubectl', ['kustomize', folder], { encoding: 'utf8' });
  const objects = parseAllDocuments(rendered).map((document) => document.toJS());
  t.equal(objects.length, resources.length + 1, 'with the settings');
  t.equal(typeErrors(objects, `${folder}/rendered.ts`), '');
});

t.test('the Kubernetes guide installs the rules of alerts.yml', async (t) => {
  const guide = section(readDocument('docs/guides/deployment.md'), '## Run on Kubernetes');
  const [, command = 'true'] = /^ *(.*alerts\.yml.*) \| kubectl apply -f -$/m.exec(guide) ?? [];
  t.strictSame(parse(execFileSync('sh', ['-c', command], { cwd: root, encoding: 'utf8' })), {
    apiVersion: 'monitoring.coreos.com/v1',
    kind: 'PrometheusRule',
    metadata: { name: 'sluice' },
    spec: yaml('deploy/alerts.yml'),
  });
});

t.test('the command for a git URL works where npm forbids git by default, as npm 12 does', async (t) => {
  const [command] = /npm install [^`#\n]*GIT_URL/.exec(readDocument('docs/guides/deployment.md'))!;
  const folder = t.testdir({
    source: { 'package.json': '{"name":"from-git","version":"1.0.0"}' },
    user: { 'package.json': '{}' },
  });
  const commit = 'git init && git add . && git -c user.name=test -c user.email=test@example.test commit -m first';
  execFileSync('sh', ['-c', commit], { cwd: `${folder}/source`, stdio: 'pipe' });
  const install = `${command.replace('GIT_URL', '"git+file://$1/source"')} --no-audit --no-update-notifier`;
  const env = { ...process.env, NODE_OPTIONS: '', npm_config_allow_git: 'none' };
  const { stderr } = spawnSync('sh', ['-c', install, 'sh', folder], { cwd: `${folder}/user`, env, encoding: 'utf8' });
  t.ok(existsSync(`${folder}/user/node_modules/from-git/package.json`), stderr);
});
