/** The nights of a mock shop that lists its products at `/list`, two on a page. */
import type { ServerResponse } from 'node:http';
import type { Test } from 'tap';
import { containing, strictly } from '../../../support/patterns.ts';
import { sendJson } from '../../../support/recording-api.ts';
import { type Prices, type RunOptions, useShops, usualFlags } from './shop-nights.ts';

export type Listed = Record<string, unknown>;

/** `next` is the number of the next page, if that has records. */
type Layout = (records: Listed[], page: { next: number | undefined; total: number }) => [unknown, object?];

export const isNew = { flags: ['--new'] };
export const byLink = ['--list', '/list', '--next', 'link'];
const pageSize = 2;

const withLink: Layout = (records, { next }) => [records, next && { link: `</list?page=${next}>; rel="next"` }];

export async function useListedShops(secrets?: Record<string, string>) {
  const service = await useShops(secrets);

  /** @param existing the products that the shop has before any run */
  async function setup(t: Test, existing: Prices = {}, { flags = [...usualFlags, ...byLink], upstream = {} } = {}) {
    const site = await service.setup(t, undefined, { flags, upstream });
    const { shop } = site;
    for (const [sku, price] of Object.entries(existing)) shop.add({ sku, price });
    const list = {
      /** The path of each request. */
      paths: [] as string[],
      /** The number of requests for the first page. */
      readings: 0,
      readingsAfterCalls: 0,
      present: (): Listed[] => [...shop.products].map(([id, product]) => ({ id: Number(id), ...product })),
      /** Changes what the list shows, as a filter or a lag does. */
      view: (records: Listed[]) => records,
      layout: withLink,
      /** Comes before each page, and may respond in its place. */
      before: (_page: number, _response: ServerResponse): unknown => undefined,
      /** Until the returned function is called, the list shows the products as they are now. */
      freeze() {
        const frozen = list.present();
        list.view = () => frozen;
        return () => {
          list.view = (records) => records;
        };
      },
    };

    shop.routes.set('GET list', (response, { url }) => {
      const query = new URL(url, 'http://127.0.0.1').searchParams;
      const afterId = list.present().findIndex(({ id }) => String(id) === query.get('after')) + 1;
      const start = query.has('page')
        ? (Number(query.get('page')) - 1) * pageSize
        : Number(query.get('skip') ?? afterId);
      const page = Math.ceil(start / pageSize) + 1;
      list.paths.push(url);
      if (page === 1) list.readings += 1;
      if (page === 1 && shop.calls.length > 0) list.readingsAfterCalls += 1;
      list.before(page, response);
      if (response.headersSent) return;
      const all = list.view(list.present());
      const next = start + pageSize < all.length ? page + 1 : undefined;
      sendJson(response, 200, ...list.layout(all.slice(start, start + pageSize), { next, total: all.length }));
    });

    /** The run ends with this exit code and message, and writes nothing to the shop. */
    async function listFails(file: Prices | string, code: number, message: RegExp | string, options?: RunOptions) {
      const { report, ...ended } = await site.run(file, options);
      t.match(
        { code: ended.code, error: report.error, calls: shop.calls },
        strictly({ code, error: { code: 'list_failed', message: containing(message) }, calls: [] }),
        `exit code ${code}: ${message}`,
      );
    }

    return { ...site, list, listFails };
  }

  /** The shop and the state have these products. */
  async function setupKnown(t: Test, prices: Prices, options?: Parameters<typeof setup>[2]) {
    const site = await setup(t, prices, options);
    await site.synced(prices, [], isNew);
    site.list.readings = 0;
    return site;
  }

  return { ...service, setup, setupKnown };
}
