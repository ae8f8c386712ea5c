import t from 'tap';
import { hasAllowedOrigin } from '../../../../../src/engine/model/definitions/account-origins.ts';

t.test('* stands for exactly one label, and scheme and port must match', async (t) => {
  const allows = (url: string) => hasAllowedOrigin(url, ['https://*.shops.example']);
  t.strictSame(['https://a.shops.example', 'https://A-1.SHOPS.example:443/x?y'].map(allows), [true, true]);
  const refused = [
    'https://shops.example',
    'https://.shops.example',
    'https://a.b.shops.example',
    'https://a.shops.example.other.example',
    'https://a.shops.example@other.example',
    'https://other.example\\.shops.example',
    'https://other.example/.shops.example',
    'https://${NAME}.shops.example',
    'https://a.shops.example:8443',
    'http://a.shops.example',
    'a.shops.example',
  ];
  t.strictSame(refused.filter(allows), []);
});
