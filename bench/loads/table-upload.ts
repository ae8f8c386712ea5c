/**
 * A table of 100,000 rows goes through the dashboard in Chromium. The page is closed in the middle of the first upload, a second
 * upload completes the batch, and a third adds nothing. Then the table is downloaded. A limit lets only some calls start, so that
 * the run is short. Needs `chromium` on the PATH.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import type { Test } from 'tap';
import { systemClock as clock } from '../../src/system/clock.ts';
import { openBrowser } from '../../test/system/browser/browser.ts';
import { adminKey, inSeconds, type Scene } from './scene.ts';

const rows = 100_000;
const allowedCalls = 500;
const longestPauseMs = 500;

/** Runs in the page: notes each value of the progress bar, and the longest time without a turn of the event loop. */
const watch = `{
  const seen = (window.seen = { pauseMs: 0, steps: new Set() });
  let last = performance.now();
  setInterval(() => {
    seen.pauseMs = Math.max(seen.pauseMs, performance.now() - last);
    last = performance.now();
    const bar = document.querySelector('.run progress');
    if (bar !== null) seen.steps.add(bar.ariaLabel + ' ' + bar.value);
  }, 10);
}`;

export async function tableUpload(scene: Scene): Promise<void> {
  const { client } = await scene.startFleet();
  const upstream = await scene.startUpstream(client, 'api');
  await client.putRateLimit('api', { limit: allowedCalls, per: 3_600, upstreams: ['api'] });
  const file = join(scene.stage.folder, 'customers.csv');
  const lines = Array.from({ length: rows }, (_, n) => `${n},Customer ${n},customer${n}@example.com,${n % 977}.50`);
  await writeFile(file, `id,name,email,credit\n${lines.join('\n')}\n`);
  const scope = { teardown: (work: () => unknown) => scene.stage.onClose(async () => work()) };
  const browser = (await openBrowser(scope as Test, { width: 1280, height: 800 })).page.context().browser()!;
  const batches = async () => {
    const all = [];
    for await (const batch of client.listBatches()) all.push(batch);
    return all;
  };

  const upload = async (): Promise<Page> => {
    const page = await browser.newPage();
    page.setDefaultTimeout(300_000);
    await page.goto(`${client.baseUrl}/#/run`);
    await page.getByLabel('Key', { exact: true }).pressSequentially(`${adminKey}\n`);
    await page.getByText('1. The table').waitFor();
    await page.evaluate(watch);
    await page.locator('input[type=file]').setInputFiles(file);
    await page.getByText('with 4 columns').waitFor();
    await page.getByLabel('Path').fill('/customers/{id}');
    await timed('the preview', async () => {
      await page.getByText('Preview the calls').click();
      await page.getByRole('button', { name: /^(Send [\d,]+ calls?|Continue without a call)$/ }).click();
    });
    return page;
  };
  const timed = async (what: string, work: () => Promise<unknown>) => {
    const startMs = clock.monotonicMs();
    await work();
    scene.note(`${what} took ${inSeconds(clock.monotonicMs() - startMs)}`);
  };
  const judge = async (page: Page, what: string) => {
    const [pauseMs, steps] = await page.evaluate<[number, string[]]>('[seen.pauseMs, [...seen.steps]]');
    const sending = steps.filter((step) => /^(Uploading|Storing) the rows/.test(step)).length;
    scene.check(
      sending >= 3,
      `${what} shows its progress`,
      `${steps.length} values, ${sending} of them while it sends`,
    );
    scene.check(
      pauseMs < longestPauseMs,
      `${what} leaves the page responsive`,
      `longest pause ${Math.round(pauseMs)} ms`,
    );
  };

  const first = await upload();
  while (((await batches())[0]?.counts.total ?? 0) < rows / 10) await clock.sleep(100);
  await first.close();

  const second = await upload();
  const [broken] = await batches();
  scene.check(broken!.counts.total < rows, 'the closed page left a part', `${broken!.counts.total} rows`);
  await timed('the second upload', () => second.getByText('Follow the batch').waitFor());
  scene.note(await second.locator('.run > section').last().innerText());
  await judge(second, 'the second upload');
  await second.close();

  const third = await upload();
  await timed('the third upload', () => third.getByText('Nothing new was sent').waitFor());
  await judge(third, 'the third upload');
  const all = await batches();
  const accepted = all.reduce((sum, { counts }) => sum + counts.accepted, 0);
  scene.check(
    all.length === 1 && accepted === rows,
    'one batch has one job for each row',
    `${all.length}, ${accepted} jobs`,
  );
  const { requests } = await upstream.log();
  const paths = new Set(requests.map(({ path }) => path)).size;
  scene.check(
    paths === requests.length && paths > 0,
    'no row was sent twice',
    `${requests.length} calls for ${paths} rows`,
  );

  await third.getByText('Follow the batch').click();
  await timed('the download', async () => {
    const [saved] = await Promise.all([third.waitForEvent('download'), third.getByText('Download the table').click()]);
    const written = (await readFile(await saved.path(), 'utf8')).trimEnd().split('\n').slice(1);
    const intact = written.filter((line, n) => line.startsWith(`${lines[n]},`)).length;
    const answered = written.filter((line) => line.includes(',succeeded,200,')).length;
    scene.check(
      intact === rows && answered === paths,
      'the download has every row',
      `${intact} rows, ${answered} answers`,
    );
  });
}
