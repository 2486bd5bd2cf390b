import { tmpdir } from 'node:os';
import { expect, it, onTestFinished } from 'vitest';
import { useProjects } from '../deploy/folders.ts';
import { example, runClient, startGateway } from './processes.ts';

const project = useProjects()();

it('the manual’s Go example reads what its Python example wrote', async () => {
  const { url, child } = await startGateway(project.folder, ['--data', ':memory:']);
  onTestFinished(() => void child.kill('SIGKILL'));
  await runClient(['python3', '-c', example('python', url)]);
  const imports = ['aws', 'config', 'service/dynamodb', 'service/dynamodb/types'].map(
    (name) => `"github.com/aws/aws-sdk-go-v2/${name}"`,
  );
  project.write(
    'main.go',
    `package main\nimport ("context"; "fmt"; ${imports.join('; ')})\nfunc main() {\nctx := context.Background()\n${example('go', url)}}\n`,
  );
  // Debian's packages, without the network.
  const GOPATH = await runClient(['sh', '-c', 'dpkg -L golang-github-aws-aws-sdk-go-v2-dev | grep /gocode$']);
  const variables = { GO111MODULE: 'off', CGO_ENABLED: '0', GOPATH, GOCACHE: `${tmpdir()}/dtp-cluster-go-cache` };
  expect(await runClient(['go', 'run', project.path('main.go')], variables)).toBe('5');
});
