/**
 * A real OAuth server (oidc-provider) on loopback, and an API that asks it about the token of each call. Refresh tokens rotate,
 * and the server revokes the whole grant if one is used twice.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Provider } from '../../tools/exports/oidc-provider.ts';

const client = { client_id: 'sluice', client_secret: 'secret-of-the-test-client' };
const scope = 'offline_access';
const daySeconds = 86_400;

export interface TokenRequest {
  readonly refreshToken: string;
  readonly status: number;
}

export interface ApiCall {
  /** The path without its slash. */
  readonly account: string;
  readonly status: 200 | 401;
}

export interface OAuthServer {
  /** `POST /{account}` is accepted with a valid token of this account. */
  readonly apiUrl: string;
  readonly tokenRequests: readonly TokenRequest[];
  readonly calls: readonly ApiCall[];
  /** A customer gives consent. Returns the `credentials` of the account. */
  consent(account: string): Promise<object>;
  /** The customer takes the last consent back, which ends its access tokens too. */
  revoke(account: string): Promise<void>;
}

export async function startOAuthServer(
  owner: { teardown(work: () => unknown): void },
  { tokenSeconds }: { readonly tokenSeconds: number },
): Promise<OAuthServer> {
  const provider = new Provider('http://127.0.0.1', {
    clients: [
      { ...client, grant_types: ['authorization_code', 'refresh_token'], redirect_uris: ['https://app.example.com/'] },
    ],
    findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId }) }),
    rotateRefreshToken: true,
    clockTolerance: 0,
    ttl: { AccessToken: tokenSeconds, RefreshToken: daySeconds, Grant: daySeconds },
    features: { devInteractions: { enabled: false } },
  });
  const tokenRequests: TokenRequest[] = [];
  provider.use(async (context, next) => {
    await next();
    tokenRequests.push({ refreshToken: String(context.oidc?.params?.refresh_token), status: context.status });
  });
  const calls: ApiCall[] = [];
  const judge = async ({ url, headers }: IncomingMessage): Promise<ApiCall> => {
    const account = url!.slice(1);
    const token = await provider.AccessToken.find(headers.authorization?.replace(/^Bearer /, '') ?? '');
    return { account, status: token?.accountId === account ? 200 : 401 };
  };
  const listen = async (listener: RequestListener) => {
    const server = createServer(listener).listen(0, '127.0.0.1');
    await once(server, 'listening');
    owner.teardown(() => server.close().closeAllConnections());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  };
  const tokenUrl = `${await listen(provider.callback())}/token`;
  const apiUrl = await listen(async (request, response) => {
    const call = await judge(request.resume());
    calls.push(call);
    response.writeHead(call.status, { 'content-type': 'application/json' }).end('{}');
  });
  const grants = new Map<string, string>();
  return {
    apiUrl,
    tokenRequests,
    calls,
    async consent(accountId) {
      const grant = new provider.Grant({ accountId, clientId: client.client_id });
      grant.addOIDCScope(scope);
      const grantId = await grant.save();
      grants.set(accountId, grantId);
      const registered = (await provider.Client.find(client.client_id))!;
      const token = new provider.RefreshToken({
        accountId,
        client: registered,
        grantId,
        scope,
        gty: 'authorization_code',
      });
      return { type: 'oauth2_refresh_token', token_url: tokenUrl, ...client, refresh_token: await token.save() };
    },
    async revoke(account) {
      const grantId = grants.get(account)!;
      await provider.Grant.adapter.destroy(grantId);
      await provider.AccessToken.revokeByGrantId(grantId);
    },
  };
}

/** How many token requests had a refresh token that the server had replaced. */
export function repeatedRefreshTokens({ tokenRequests }: OAuthServer): number {
  return tokenRequests.filter(({ refreshToken }, at) =>
    tokenRequests.slice(0, at).some((earlier) => earlier.status === 200 && earlier.refreshToken === refreshToken),
  ).length;
}
