/**
 * One machine of a test network: a network namespace, and a mount namespace for its own /etc/resolv.conf. The namespaces have no
 * names, so runs cannot collide, and the kernel removes them with their last process.
 */
// cspell:ignore nsenter setpriv pdeathsig reuid regid
import { type ChildProcess, type ChildProcessWithoutNullStreams, execFile, spawn } from 'node:child_process';
import type { Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { inherited } from '../../support/program.ts';
import type { Scope } from '../../support/scope.ts';

/** `ip` and `nft` are in /usr/sbin. */
export const toolEnv = { ...inherited(), PATH: `${process.env.PATH}:/usr/sbin` };

export interface SpawnOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly ids?: { readonly uid: number; readonly gid: number } | undefined;
}

export class Host {
  readonly address: string;
  readonly #scope: Scope;
  readonly #process: ChildProcess;
  #lastId = 0;

  private constructor(scope: Scope, address: string, child: ChildProcess) {
    this.address = address;
    this.#scope = scope;
    this.#process = child;
  }

  /** The host has no link yet. */
  static async create(scope: Scope, address: string): Promise<Host> {
    const program = fileURLToPath(new URL('host-process.js', import.meta.url));
    const child = spawn('unshare', ['--net', '--mount', '--propagation=private', process.execPath, program], {
      env: toolEnv,
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    });
    killAtEnd(scope, child);
    const host = new Host(scope, address, child);
    await host.#reply('ready');
    await host.run('ip link set lo up');
    return host;
  }

  get pid(): number {
    return this.#process.pid!;
  }

  /** Runs a shell script on this host, and returns its output. */
  async run(script: string): Promise<string> {
    return (await promisify(execFile)('nsenter', [...this.#enter(), 'sh', '-ec', script], { env: toolEnv })).stdout;
  }

  /** The process ends with the scope, and also if the test's process is killed. */
  spawn(command: readonly string[], { env, ids }: SpawnOptions = {}): ChildProcessWithoutNullStreams {
    const user = ids === undefined ? [] : [`--reuid=${ids.uid}`, `--regid=${ids.gid}`, '--clear-groups'];
    const child = spawn('nsenter', [...this.#enter(), 'setpriv', ...user, '--pdeathsig=KILL', ...command], {
      env: { ...toolEnv, ...env },
    });
    killAtEnd(this.#scope, child);
    return child;
  }

  /** Makes a server of the test's process listen on this host. */
  async listen(server: Server, port: number): Promise<void> {
    await once(server.listen(await this.#ask('tcp', port)), 'listening');
    server.on('connection', (socket) => this.#scope.teardown(() => socket.destroy()));
    this.#scope.teardown(() => void server.close());
  }

  async bindUdp(port: number): Promise<UdpSocket> {
    const socket = (await this.#ask('udp', port)) as UdpSocket;
    this.#scope.teardown(() => void socket.close());
    return socket;
  }

  /** Returns a port on the test's loopback that leads to this port on the host's loopback. No fault affects that way. */
  async expose(port: number): Promise<number> {
    const server = createServer();
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const outside = (server.address() as AddressInfo).port;
    await this.#ask('expose', port, server).finally(() => server.close());
    return outside;
  }

  /** The bytes on this host's connections to `peer` that the peer has not confirmed, or that no program has read. */
  async queuedBytes(peer: Host): Promise<number> {
    // A closed connection counts too. The kernel goes on sending its bytes.
    const sockets = (await this.run(`ss --no-header --tcp --numeric dst ${peer.address}`)).matchAll(
      /^\S+ +(\d+) +(\d+)/gm,
    );
    return [...sockets].reduce((sum, [, unread, unconfirmed]) => sum + Number(unread) + Number(unconfirmed), 0);
  }

  #enter(): string[] {
    return [`--target=${this.pid}`, '--net', '--mount'];
  }

  #ask(command: string, port: number, server?: Server): Promise<unknown> {
    const id = ++this.#lastId;
    this.#process.send({ id, command, port }, server);
    return this.#reply(id);
  }

  #reply(id: number | string): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const onExit = () => reject(new Error(`the host ${this.address} has ended`));
      const onMessage = (message: unknown, handle: unknown) => {
        if (message !== id) return;
        this.#process.off('message', onMessage).off('exit', onExit);
        resolve(handle);
      };
      this.#process.on('message', onMessage).on('exit', onExit);
    });
  }
}

function killAtEnd(scope: Scope, child: ChildProcess): void {
  const ended = new Promise((resolve) => child.once('exit', resolve).once('error', resolve));
  scope.teardown(() => {
    child.kill('SIGKILL');
    return ended;
  });
}
