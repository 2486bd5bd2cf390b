/** The system's Chromium, headless, and checks that every page of the dashboard must pass. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { chromium, type Browser, type Page } from 'playwright-core';

/** As long as the harness waits. */
export const timeout = 120_000;

export function launch(): Promise<Browser> {
  const folders = (process.env['PATH'] ?? '').split(path.delimiter);
  const executablePath = ['chromium', 'chromium-browser', 'google-chrome']
    .flatMap((name) => folders.map((folder) => path.join(folder, name)))
    .find((file) => existsSync(file));
  if (executablePath === undefined)
    throw new Error('This test needs Chromium on the PATH (Debian: apt install chromium).');
  const args = ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update'];
  return chromium.launch({ executablePath, args, timeout });
}

/** Collects in `faults` the page's exceptions, violations of its policy, and requests to other hosts. */
export async function newPage(browser: Browser, faults: string[]): Promise<Page> {
  const page = await browser.newPage({ viewport: { width: 1_280, height: 800 } });
  page.setDefaultTimeout(timeout);
  page.on('pageerror', (error) => faults.push(error.message));
  // The tests cause failed requests on purpose.
  page.on('console', (message) => message.text().startsWith('Failed to load resource') || faults.push(message.text()));
  page.on('request', (request) => {
    const isOwn = request.isNavigationRequest() || new URL(request.url()).origin === new URL(page.url()).origin;
    if (!isOwn) faults.push(`request to ${request.url()}`);
  });
  return page;
}

/** Saves a picture if DTP_CLUSTER_SCREENSHOTS names a directory. */
export async function screenshot(page: Page, name: string, fullPage = true): Promise<void> {
  const directory = process.env['DTP_CLUSTER_SCREENSHOTS'];
  if (directory !== undefined) await page.screenshot({ path: path.join(directory, `${name}.png`), fullPage });
}

/** The elements that would need horizontal scrolling. */
export function overflowing(page: Page): Promise<string[]> {
  return page.evaluate(() =>
    [...document.querySelectorAll('html, section, dialog')]
      .filter((element) => element.scrollWidth > element.clientWidth)
      .map((element) => `${element.tagName}.${element.className}`),
  );
}

/** The texts whose contrast with their background is below the 4.5 of WCAG AA. */
export function lowContrast(page: Page): Promise<string[]> {
  return page.evaluate(() => {
    const channels = (color) => color.match(/[\d.]+/g).map(Number);
    const linear = (value) => (value <= 10 ? value / 3_294.6 : ((value / 255 + 0.055) / 1.055) ** 2.4);
    const luminance = ([red, green, blue]) => 0.2126 * linear(red) + 0.7152 * linear(green) + 0.0722 * linear(blue);
    const background = (element) => {
      const color = channels(getComputedStyle(element).backgroundColor);
      return color[3] === 0 ? background(element.parentElement) : color;
    };
    const hasText = (element) =>
      [...element.childNodes].some((node) => node instanceof Text && node.data.trim() !== '');
    return [...document.querySelectorAll('main *:not(svg *)')]
      .filter(hasText)
      .filter((element) => {
        const both = [channels(getComputedStyle(element).color), background(element)].map(luminance);
        return (Math.max(...both) + 0.05) / (Math.min(...both) + 0.05) < 4.5;
      })
      .map(({ textContent }) => textContent);
  });
}

/** Presses Tab until the focused element has this text. Returns false if none has. */
export async function tabTo(page: Page, text: string): Promise<boolean> {
  for (let presses = 0; presses < 100; presses++) {
    await page.keyboard.press('Tab');
    if (await page.evaluate((wanted) => document.activeElement.textContent === wanted, text)) return true;
  }
  return false;
}
