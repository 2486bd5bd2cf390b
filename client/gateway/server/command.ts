/** `dtp gateway`. The general help loads this module too, so the gateway itself is imported only to run it. */
import { Option, type Command } from 'commander';
import { loginOption, parsePort, withConnectionOptions } from '../../cli/connection.ts';
import { definitionsOf, withDefinitionsOption } from '../../cli/definitions.ts';
import type { GatewayOptions } from './run.ts';

const description =
  'Serve the DynamoDB API over HTTP, for programs in other languages. Runs until Ctrl-C or SIGTERM.\n\n' +
  'The gateway has no login of its own. Where logins are required, clients pass their token as AWS_SESSION_TOKEN.';

const examples = `
Examples:
  dtp gateway                         the cluster of this folder
  dtp gateway --data ./data           an embedded database, created if necessary
  dtp gateway --host 0.0.0.0 --certificate gateway.pem --definitions app.mjs`;

export function registerGateway(program: Command): void {
  const command = program
    .command('gateway')
    .summary('serve the DynamoDB API, for other languages')
    .description(description)
    .option('--port <number>', 'the port; 0 picks a free one', parsePort, 8_000)
    .option('--host <address>', 'the address to listen on', (text) => text.replace(/^\[(.*)\]$/, '$1'), '127.0.0.1')
    .option('--certificate <file>', 'serve HTTPS with this certificate')
    .option('--key <file>', 'its private key (default: the .key file beside it)')
    .option('--behind-proxy', 'allow plain HTTP beyond loopback, and any host name')
    .addOption(loginOption('serve requests without a token beyond loopback, if the nodes accept them'));
  withDefinitionsOption(command, 'a module that exports the application’s spaces, queues, sagas and workflows', {
    hasFormerName: true,
  })
    .option('--convert-values', 'accept values that read back in another form, such as times in other zones')
    .addOption(
      new Option('--log-level <level>', 'debug logs every request')
        .choices(['debug', 'info', 'warn', 'error'])
        .default('info'),
    )
    .addHelpText('after', examples);
  withConnectionOptions(command, { hasLogin: false }).action(async (options: GatewayOptions) => {
    const { runGateway } = await import('./run.ts');
    await runGateway(options, await definitionsOf(options));
  });
}
