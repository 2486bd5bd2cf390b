/** Gateways as processes, and real clients that can reach only them. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { devNull } from 'node:os';
import { promisify } from 'node:util';
import { requireLibrary } from '../../libraries.ts';
import { Dtp, eventually } from '../harness.ts';

export const credentials = { accessKeyId: 'dtp', secretAccessKey: 'dtp' };

const awsVariables = {
  AWS_ACCESS_KEY_ID: 'dtp',
  AWS_SECRET_ACCESS_KEY: 'dtp',
  AWS_DEFAULT_REGION: 'local',
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: devNull,
  AWS_SHARED_CREDENTIALS_FILE: devNull,
};

export async function startGateway(cwd: string, words: string[] = [], variables = {}): Promise<Dtp & { url: string }> {
  const dtp = new Dtp(['gateway', '--json', '--timeout', '30000', ...words, '--port', '0'], cwd, undefined, variables);
  await eventually('the gateway listens', () => {
    if (dtp.child.exitCode !== null) throw new Error(`the gateway has ended: ${dtp.stdout}${dtp.stderr}`);
    return dtp.stdout.includes('"listening"');
  });
  return Object.assign(dtp, { url: /"url":"(.*?)"/.exec(dtp.stdout)?.[1] as string });
}

export function awsClient(endpoint: string, options = {}) {
  Object.assign(process.env, awsVariables);
  const { DynamoDB } = requireLibrary('@aws-sdk/client-dynamodb');
  return new DynamoDB({ endpoint, region: 'local', credentials, ...options });
}

/** The program inherits no credentials and no proxy. Without a PATH, Node.js finds the system's program, which has Debian's libraries. */
export async function runClient([program = '', ...words]: string[], variables = {}): Promise<string> {
  const env = { ...awsVariables, ...variables };
  return (await promisify(execFile)(program, words, { env })).stdout.trim();
}

/** The first example of the manual in this language. */
export function example(language: string, url: string): string {
  const code = readFileSync('docs/gateway.md', 'utf8').split(`\`\`\`${language}\n`)[1]?.split('```')[0] ?? '';
  if (!code.includes('http://127.0.0.1:8000')) throw new Error(`the ${language} example names no endpoint`);
  return code.replaceAll('http://127.0.0.1:8000', url);
}
