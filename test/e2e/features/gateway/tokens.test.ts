import t from 'tap';
import { useComposedService } from '../../../support/composed-service.ts';
import { eventually } from '../../../support/eventually.ts';
import { encryptionEnv } from '../../../support/oauth-accounts.ts';
import { OAuthProvider } from '../../../support/oauth-provider.ts';

t.test(
  'calls that are refused while others succeed do not each fetch a token, and a token that ends is replaced',
  async (t) => {
    const { url, client, key } = await useComposedService(t, {}, encryptionEnv);
    const provider = await OAuthProvider.start(t);
    provider.refuses = (path) => path === '/refused';
    await client.putUpstream('oauth', provider.url, {
      gateway: true,
      rewrite_urls: false,
      credentials: provider.credentials('a'),
    });
    const statusesOf = async (...paths: string[]) => {
      const statuses: number[] = [];
      for (const path of paths) {
        const response = await fetch(`${url}/gateway/oauth/${path}`, { headers: { 'x-api-key': key } });
        await response.text();
        statuses.push(response.status);
      }
      return statuses;
    };
    t.strictSame(await statusesOf('fine'), [200]);
    for (let round = 0; round < 3; round += 1) t.strictSame(await statusesOf('refused', 'fine'), [401, 200]);
    t.ok([2, 3].includes(provider.tokenRequests.length), 'one new token, or two after a pause of 3 s');
    provider.accessTokens.clear();
    await eventually('a call with a new token', async () => (await statusesOf('fine'))[0] === 200);
  },
);
