/** A page in a real browser, steered by the keyboard alone, as a person would who cannot use a mouse. */
import { existsSync, readFileSync } from 'node:fs';
import { delimiter } from 'node:path';
import type { Test } from 'tap';
import { chromium, type Page } from '../../../tools/exports/playwright.ts';
import { hangMs } from '../../support/eventually.ts';

const axe = readFileSync(new URL('../../../tools/node_modules/axe-core/axe.min.js', import.meta.url), 'utf8');

const colourRules = ['color-contrast', 'link-in-text-block'];

/** No traffic of the browser's own. */
const quiet = [
  '--disable-background-networking',
  '--no-first-run',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
];

/** Not a whole number of hours from UTC, so that a time in UTC cannot pass as a local one. */
export const timeZone = 'Asia/Kolkata';

/** A page has fewer elements that take the focus. */
const maxTabs = 150;

export interface Visitor {
  readonly page: Page;
  /** Errors on the console so far. */
  readonly errors: readonly string[];
  /**
   * Moves the focus by Tab to what has this name, in a row or card that contains `within`, and presses Enter. After a link, it
   * waits until the new page has the focus.
   */
  press(name: string, within?: string): Promise<void>;
  /** Resolves when the page shows this text. */
  sees(text: string | RegExp): Promise<void>;
  /** Fails the test for each fault that axe finds, in light and in dark mode. */
  inspect(t: Test, place: string): Promise<void>;
}

export async function openBrowser(t: Test, viewport: { width: number; height: number }): Promise<Visitor> {
  const executablePath = findChromium();
  const sandbox = process.getuid?.() === 0 ? ['--no-sandbox'] : [];
  const browser = await chromium.launch({ executablePath, args: [...quiet, ...sandbox, '--disable-gpu'] });
  t.teardown(() => browser.close());
  const page = await browser.newPage({ viewport, timezoneId: timeZone });
  page.setDefaultTimeout(hangMs);
  await page.addInitScript(keepPointer);
  const errors: string[] = [];
  page.on('console', (message) => message.type() === 'error' && errors.push(message.text()));
  page.on('pageerror', (error) => errors.push(String(error)));
  return {
    page,
    errors,
    async press(name, within = '') {
      for (let tabs = 0; tabs < maxTabs; tabs += 1) {
        await page.keyboard.press('Tab');
        if (await page.evaluate<boolean>(`(${hasFocus})(${JSON.stringify([name, within])})`)) {
          const isLink = await page.evaluate<boolean>('document.activeElement.matches("a[href^=\'#\']")');
          await page.keyboard.press('Enter');
          if (isLink) await page.locator('main:focus').waitFor();
          return;
        }
      }
      throw new Error(`Tab does not lead to "${name}" in "${within}": ${await page.locator('body').textContent()}`);
    },
    sees: (text) => page.getByText(text).first().waitFor(),
    async inspect(t, place) {
      if (await page.evaluate('window.axe === undefined')) await page.evaluate(axe);
      for (const colorScheme of ['dark', 'light'] as const) {
        await page.emulateMedia({ colorScheme });
        // Only the colours differ between the modes.
        const options = { resultTypes: ['violations'], ...(colorScheme === 'dark' && { runOnly: colourRules }) };
        const { violations } = await page.evaluate<{ violations: Violation[] }>(`axe.run(${JSON.stringify(options)})`);
        t.same(
          violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(' ')}`),
          [],
          `${place} in ${colorScheme} mode`,
        );
      }
    },
  };
}

interface Violation {
  readonly id: string;
  readonly nodes: ReadonlyArray<{ readonly html: string }>;
}

/**
 * Runs in the page. Fresh data can move a button between the press and the release of the mouse. Playwright checks only the
 * press, so that click would be lost without an error.
 */
const keepPointer = `addEventListener('pointerdown', ({ target, pointerId }) => target.setPointerCapture(pointerId), true)`;

/** Runs in the page. */
const hasFocus = `([name, within]) => {
  const focused = document.activeElement;
  const place = focused.closest('.problem, tr, dialog, section') ?? document.body;
  return focused.textContent.trim() === name && place.textContent.includes(within);
}`;

/** The headless shell renders pages like Chromium, but starts no user interface. */
function findChromium(): string {
  const folders = (process.env.PATH ?? '').split(delimiter);
  const found = ['chromium-headless-shell', 'chromium']
    .flatMap((name) => folders.map((folder) => `${folder}/${name}`))
    .find((path) => existsSync(path));
  if (found === undefined)
    throw new Error('there is no chromium on the PATH; on Debian: apt-get install chromium-headless-shell');
  return found;
}
