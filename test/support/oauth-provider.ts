/**
 * A token endpoint and an API on loopback. It rotates refresh tokens, and revokes a grant if it sees one of them twice. The
 * refresh tokens of the grant `a` are `refresh-a-0`, `refresh-a-1` and so on.
 */
import { createServer, type IncomingHttpHeaders } from 'node:http';
import { text } from 'node:stream/consumers';
import { listen } from './listen.ts';
import type { Scope } from './scope.ts';

export interface Reply {
  readonly status: number;
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface TokenRequest {
  readonly headers: IncomingHttpHeaders;
  readonly fields: Readonly<Record<string, string>>;
}

export class OAuthProvider {
  url = '';
  readonly tokenRequests: TokenRequest[] = [];
  readonly calls: { readonly path: string; readonly token: string; readonly status: number }[] = [];
  /** When each access token ends. */
  readonly accessTokens = new Map<string, number>();
  readonly revoked = new Set<string>();
  /** undefined: the response has no `expires_in`. */
  expiresIn: number | undefined = 3_600;
  /** The next token requests get these replies. */
  readonly script: Reply[] = [];
  /** Awaited between issuing a token and sending it. */
  beforeReply: (request: TokenRequest) => Promise<void> | undefined = () => undefined;
  /** Whether the API refuses a call that has a valid token. */
  refuses: (path: string) => boolean = () => false;
  readonly #rotations = new Map<string, number>();

  static async start(t: Scope): Promise<OAuthProvider> {
    const provider = new OAuthProvider();
    const server = createServer(async (request, response) => {
      const { url = '', headers } = request;
      const sent = await text(request).catch(() => '');
      const reply = url === '/token' ? await provider.#token(headers, sent) : provider.#call(url, headers);
      response.writeHead(reply.status, { 'content-type': 'application/json', ...reply.headers });
      response.end(JSON.stringify(reply.body ?? {}));
    });
    provider.url = `http://127.0.0.1:${await listen(t, server)}`;
    return provider;
  }

  get refreshTokensSeen(): (string | undefined)[] {
    return this.tokenRequests.map(({ fields }) => fields.refresh_token);
  }

  credentials(grant: string, more: object = {}) {
    const client = { token_url: `${this.url}/token`, client_id: 'client', client_secret: 'client-secret' };
    return { type: 'oauth2_refresh_token', ...client, refresh_token: `refresh-${grant}-0`, ...more };
  }

  async #token(headers: IncomingHttpHeaders, sent: string): Promise<Reply> {
    const isJson = headers['content-type'] === 'application/json';
    const request = { headers, fields: isJson ? JSON.parse(sent) : Object.fromEntries(new URLSearchParams(sent)) };
    this.tokenRequests.push(request);
    const reply = this.script.shift() ?? this.#issue(request);
    await this.beforeReply(request);
    return reply;
  }

  #issue({ fields }: TokenRequest): Reply {
    const [, grant = 'client', nth] = fields.refresh_token?.split('-') ?? [];
    const rotations = this.#rotations.get(grant) ?? 0;
    if (nth !== undefined && Number(nth) !== rotations) this.revoked.add(grant);
    if (this.revoked.has(grant)) {
      return { status: 400, body: { error: 'invalid_grant', error_description: `${fields.refresh_token} is revoked` } };
    }
    this.#rotations.set(grant, rotations + 1);
    const access_token = `access-${grant}-${rotations + 1}`;
    this.accessTokens.set(access_token, Date.now() + (this.expiresIn ?? Infinity) * 1000);
    const refresh_token = nth === undefined ? undefined : `refresh-${grant}-${rotations + 1}`;
    return { status: 200, body: { access_token, refresh_token, token_type: 'Bearer', expires_in: this.expiresIn } };
  }

  #call(path: string, { authorization = '' }: IncomingHttpHeaders): Reply {
    const token = authorization.replace('Bearer ', '');
    const status = (this.accessTokens.get(token) ?? 0) > Date.now() && !this.refuses(path) ? 200 : 401;
    this.calls.push({ path, token, status });
    return { status };
  }
}
