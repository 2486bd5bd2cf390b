/** Next.js with `output: 'standalone'`. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Project } from './project.ts';
import { addLibraries, application, runIn, deploy, expected, isolatePackages, newProject } from './traced.ts';

describe.each(['turbopack', 'webpack'])('%s', { timeout: 400_000 }, (bundler) => {
  async function built(layout: string, settings: object, body: string): Promise<Project> {
    const project = newProject();
    await project.install();
    if (layout === 'pnpm') isolatePackages(project);
    addLibraries(project, ['next', 'react', 'react-dom']);
    // Without `agentUpgrade: false`, a build may look for a newer release.
    const config = { output: 'standalone', experimental: { agentUpgrade: false }, ...settings };
    project.write('next.config.js', `module.exports = ${JSON.stringify(config)};`);
    // A tracer must not take the developer's database along.
    await project.run('-e', "require('dtp-cluster').open('./data').then((db) => db.close())");
    project.write(
      'app/use/route.js',
      `import { connect, open } from 'dtp-cluster';
      export const GET = async () => Response.json(await (async () => { ${body} })());`,
    );
    const printed = await runIn(project, 'node_modules/next/dist/bin/next', 'build', `--${bundler}`);
    expect(printed).not.toMatch(/lmdb|traced\.c?js/);
    expect(existsSync(path.join(project.directory, '.next/standalone/data'))).toBe(false);
    return project;
  }

  it.each(['npm', 'pnpm'])('takes the embedded node along from the layout of %s', async (layout) => {
    const project = await built(layout, { serverExternalPackages: ['dtp-cluster'] }, application);
    expect(await deploy(project, '.next/standalone', 'server.js')).toEqual({
      body: JSON.stringify(expected),
      errors: '',
    });
  });

  it('bundles the client without the setting, which open then names', async () => {
    const calls = `return [
      await connect({ nodes: ['ws://127.0.0.1:' + process.env.PORT], connectTimeoutMs: 200 }).catch(({ code }) => code),
      await open(':memory:').catch(({ message }) => message)];`;
    const { body } = await deploy(await built('npm', {}, calls), '.next/standalone', 'server.js');
    expect(JSON.parse(body)).toEqual(['unreachable', expect.stringContaining('serverExternalPackages')]);
  });
});
