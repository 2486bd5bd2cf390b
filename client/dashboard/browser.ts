/** Opens a login link in the user's browser. Other users can read its arguments, so it gets a private file that redirects. */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';

const openers: Partial<Record<NodeJS.Platform, string[]>> = {
  darwin: ['open'],
  win32: ['rundll32', 'url.dll,FileProtocolHandler'],
};

/** Precondition: the URL needs no escaping in HTML. Returns a function that deletes the file. */
export function openBrowser(url: string, onFailure: () => void): () => void {
  let folder: string | undefined;
  try {
    folder = mkdtempSync(path.join(os.tmpdir(), 'dtp-dashboard-'));
    const file = path.join(folder, 'login.html');
    const page = `<!doctype html><meta http-equiv="refresh" content="0;url=${url}"><a href="${url}">Open the dashboard</a>\n`;
    writeFileSync(file, page, { mode: 0o600 });
    const [program = 'xdg-open', ...words] = process.env['BROWSER']
      ? [process.env['BROWSER']]
      : (openers[process.platform] ?? []);
    // The browser must not inherit the login.
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('DTP_')));
    const child = spawn(program, [...words, pathToFileURL(file).href], { stdio: 'ignore', detached: true, env });
    child.on('error', onFailure).on('exit', (code) => code === 0 || onFailure());
    child.unref();
  } catch {
    onFailure();
  }
  return () => folder !== undefined && rmSync(folder, { recursive: true, force: true });
}
