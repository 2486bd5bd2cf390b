/** The first commands of an administrator who can reach the nodes directly. */
import path from 'node:path';
import { textIn } from './edits.ts';
import { tokenFile } from './prometheus.ts';
import { relativePath, shellWord, type Deployment } from './target.ts';

export function loginSteps({ folder, file, config }: Deployment): string[] {
  if (config.login !== 'required' || file.tls === undefined) return ['npx dtp status'];
  const administrator = path.join(path.dirname(file.tls.authority), 'user.administrator.pem');
  return [
    `export DTP_TLS_CERTIFICATE=${shellWord(relativePath(folder, administrator))}`,
    'npx dtp status',
    ...tokenSteps(folder, 'npx dtp'),
  ];
}

/** Repeating the command would empty the file. */
export const tokenSteps = (folder: string, dtp: string): string[] =>
  textIn(folder, tokenFile) ? [] : [`${dtp} user add prometheus > ${tokenFile}`];
