/**
 * Hosts behind one router that drops packets in silence. No host has a link to the machine's own network.
 *
 *     t.test('…', { skip: cannotRun() }, async (t) => {
 *       const network = await Network.create(t);
 *       const [apiHost, replicaHost] = await Promise.all([network.addHost(), network.addHost()]);
 *       await apiHost.listen(createServer(onRequest), 80); // the server runs in the test's process
 *       network.resolver.set('api.test', apiHost.address); // or 'silent', or 'servfail'
 *       const database = await startPostgres(t, await network.addHost()); // programs.ts
 *       const { client } = await startSluice(replicaHost, { DATABASE_URL: database.url() });
 *       const gap = await network.cut(replicaHost, apiHost); // without `apiHost`, the replica's machine vanishes
 *       await gap.end();
 *     });
 */
// cspell:ignore saddr daddr veth netns servfail
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Scope } from '../../support/scope.ts';
import { Host, toolEnv } from './host.ts';
import { Resolver } from './resolver.ts';

const routerAddress = '10.99.0.1';

export interface Gap {
  /** How many packets the router has dropped so far. */
  dropped(): Promise<number>;
  end(): Promise<void>;
}

/** The reason to skip the tests on this machine, or false. `.ci/run` sets the variable, so that it cannot pass without them. */
export function cannotRun(): string | false {
  const probe = 'ip link add name one type veth peer name two && nft add table ip probe';
  const { status, stderr, error } = spawnSync('unshare', ['--net', '--mount', 'sh', '-c', probe], { env: toolEnv });
  if (status === 0) return false;
  const reason = `The network tests need Linux, root, iproute2 and nftables: ${error?.message ?? String(stderr).trim()}`;
  if (process.env.TEST_NEEDS_NETWORK === '1') throw new Error(reason);
  console.warn(`Skipped. ${reason}`);
  return reason;
}

export class Network {
  /** Every host asks this name server, which runs on the router. */
  readonly resolver: Resolver;
  readonly router: Host;
  readonly #scope: Scope;
  readonly #folder = mkdtempSync(join(tmpdir(), 'sluice-network-'));
  #hosts = 0;
  #gaps = 0;

  private constructor(scope: Scope, router: Host, resolver: Resolver) {
    this.resolver = resolver;
    this.router = router;
    this.#scope = scope;
    scope.teardown(() => rmSync(this.#folder, { recursive: true, force: true }));
    writeFileSync(join(this.#folder, 'resolv.conf'), `nameserver ${routerAddress}\n`);
  }

  static async create(scope: Scope): Promise<Network> {
    const router = await Host.create(scope, routerAddress);
    await router.run('echo 1 >/proc/sys/net/ipv4/ip_forward');
    return new Network(scope, router, new Resolver(await router.bindUdp(53)));
  }

  async addHost(): Promise<Host> {
    const number = ++this.#hosts;
    const host = await Host.create(this.#scope, `10.99.1.${number}`);
    await this.router.run(`
      ip link add name host${number} type veth peer name eth0 netns ${host.pid}
      ip address add ${routerAddress} peer ${host.address} dev host${number}
      ip link set host${number} up`);
    // With one segment in each packet, a fault can begin in the middle of a message.
    await host.run(`
      ip address add ${host.address} peer ${routerAddress} dev eth0
      ip link set eth0 gso_max_segs 1 up
      ip route add 10.99.1.0/24 via ${routerAddress}
      mount --bind ${join(this.#folder, 'resolv.conf')} /etc/resolv.conf`);
    return host;
  }

  /**
   * Drops the packets between two hosts, in both directions. Without `other`, the host reaches no other host.
   * @param trigger an nftables match. The gap begins with the first TCP packet between them that fits it, and affects only TCP
   */
  cut(host: Host, other?: Host, trigger?: string): Promise<Gap> {
    const [one, two] = [host.address, other?.address ?? '0.0.0.0/0'];
    const ways = [`ip saddr ${one} ip daddr ${two}`, `ip saddr ${two} ip daddr ${one}`];
    if (trigger === undefined) return this.drop(...ways);
    return this.#addGap([
      ...ways.map((way) => `${way} ip protocol tcp ${trigger} add @begun { ip protocol }`),
      ...ways.map((way) => `${way} ip protocol @begun counter drop`),
    ]);
  }

  /** Drops the packets between hosts that fit one of these nftables matches. */
  drop(...matches: string[]): Promise<Gap> {
    return this.#addGap(matches.map((match) => `${match} counter drop`));
  }

  async #addGap(rules: readonly string[]): Promise<Gap> {
    const table = `table ip gap${++this.#gaps}`;
    await this.router.run(`nft '${table} {
      set begun { type inet_proto; flags dynamic; }
      chain gap { type filter hook forward priority 0; ${rules.join('; ')}; }
    }'`);
    return {
      dropped: async () => {
        const counters = (await this.router.run(`nft list ${table}`)).matchAll(/counter packets (\d+)/g);
        return [...counters].reduce((sum, [, packets]) => sum + Number(packets), 0);
      },
      end: async () => void (await this.router.run(`nft delete ${table}`)),
    };
  }
}
