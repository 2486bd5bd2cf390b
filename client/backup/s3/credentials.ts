/** The credentials for a bucket: from the options, from the AWS variables, or else from AWS's own providers. */
import { requirersOfApplication } from '../../embedded/engine.ts';
import { messageOf } from '../../wire/message-of.ts';
import type { S3Credentials, S3Options } from '../api-types.ts';
import { TargetFault } from '../fault.ts';
import { variable } from './address.ts';

const providerPackage = '@aws-sdk/credential-provider-node';
const variablesNeeded = 'S3 needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY';

/** After the store has refused the credentials, `forceRefresh` bypasses the provider's cache. */
export type CredentialSource = (options: { forceRefresh: boolean }) => Promise<S3Credentials>;

export function credentialSourceOf({ credentials }: S3Options, region: string): CredentialSource {
  if (credentials !== undefined) {
    const problem = 's3.credentials must give accessKeyId and secretAccessKey';
    return async () => checked({ ...(typeof credentials === 'function' ? await credentials() : credentials) }, problem);
  }
  let provider: CredentialSource | undefined;
  let hasProvided = false;
  return async (options) => {
    const [accessKeyId, secretAccessKey] = [variable('AWS_ACCESS_KEY_ID'), variable('AWS_SECRET_ACCESS_KEY')];
    // Half a pair is a mistake, and must not silently become the machine's role.
    if ((accessKeyId ?? secretAccessKey) !== undefined)
      return checked({ accessKeyId, secretAccessKey, sessionToken: variable('AWS_SESSION_TOKEN') }, variablesNeeded);
    const provided = await (provider ??= loadProvider(region))(options).catch((error: unknown) => {
      const cause = `AWS's credential providers report: ${messageOf(error)}`;
      // A role that has worked before is retried like a failed connection.
      throw hasProvided ? new Error(cause) : new TargetFault('denied', `${variablesNeeded}, or a role. ${cause}`);
    });
    hasProvided = true;
    return provided;
  };
}

function checked(found: Partial<Record<keyof S3Credentials, unknown>>, problem: string): S3Credentials {
  const parts = [found.accessKeyId, found.secretAccessKey, found.sessionToken || 'none'];
  if (parts.every((part) => typeof part === 'string' && /^[ -~]+$/.test(part))) return found as S3Credentials;
  throw new TargetFault('denied', `${problem}, each as one line of text.`);
}

/** The package is optional, so bundlers must not follow it. */
function loadProvider(region: string): CredentialSource {
  for (const load of requirersOfApplication()) {
    try {
      load.resolve(providerPackage);
    } catch {
      continue;
    }
    const { defaultProvider } = load(providerPackage) as { defaultProvider: (init: object) => CredentialSource };
    return defaultProvider({ clientConfig: { region } });
  }
  throw new TargetFault(
    'denied',
    `${variablesNeeded}. To use a role of EC2, ECS or EKS, or a profile, run: npm install ${providerPackage}`,
  );
}
