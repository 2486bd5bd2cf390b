/** Generates valid and invalid certificates for tests. None is stored. */
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';
import {
  authorityRequest,
  issue,
  subjectRequest,
  type Issued,
  type Validity,
} from '../../../client/cli/security/certificate-authority.ts';
import type { Subject } from '../../../client/wire/transport/channel.ts';
import { dayMs } from '../../../client/wire/tls/certificate.ts';

export interface Files extends Issued {
  readonly authority: string;
}

export const node = (name: string, cluster = 'test'): Subject => ({ cluster, kind: 'node', name });
export const user = (name: string, cluster = 'test'): Subject => ({ cluster, kind: 'user', name });

/** Days relative to now. */
export const days = (from: number, to: number): Validity => ({
  notBefore: new Date(Date.now() + from * dayMs),
  notAfter: new Date(Date.now() + to * dayMs),
});

export class Authority {
  readonly own: Issued;

  constructor(own: Issued) {
    this.own = own;
  }

  static async make(validity = days(-10, 1_000)): Promise<Authority> {
    return new Authority(await issue(authorityRequest('test', validity)));
  }

  /** A corporate authority, which may have intermediate authorities below it. */
  static async corporate(commonName: string, above?: Authority): Promise<Authority> {
    const extensions = [new x509.BasicConstraintsExtension(true, undefined, true)];
    return new Authority(await issue({ ...days(-10, 1_000), commonName, extensions }, above?.own));
  }

  async of(subject: Subject, validity = days(-1, 365)): Promise<Files> {
    return {
      ...(await issue(subjectRequest(subject, subject.kind === 'node' ? ['127.0.0.1'] : [], validity), this.own)),
      authority: this.own.certificate,
    };
  }

  /** Issues a certificate with these URIs, valid or not. It allows all usages unless `usages` is given. */
  async naming(uris: readonly string[], usages?: string[]): Promise<Files> {
    const names = [
      { type: 'dns' as const, value: 'localhost' },
      ...uris.map((value) => ({ type: 'url' as const, value })),
    ];
    const extensions = [
      new x509.SubjectAlternativeNameExtension(names),
      ...(usages ? [new x509.ExtendedKeyUsageExtension(usages)] : []),
    ];
    return {
      ...(await issue({ ...days(-1, 365), commonName: 'odd\none', extensions }, this.own)),
      authority: this.own.certificate,
    };
  }
}
