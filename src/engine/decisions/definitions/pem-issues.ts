/**
 * Checks the texts of an upstream's `tls`. Node would ignore an authority that it cannot read, and the calls would then fail with
 * a misleading error. A message never repeats a text.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import type { Upstream } from '../../model/definitions/definitions.ts';

export type Tls = NonNullable<Upstream['tls']>;

export interface PemIssue {
  readonly field: keyof Tls;
  readonly message: string;
}

/** @param texts with their secrets filled in. A missing one is not checked */
export function pemIssues(texts: Tls): PemIssue[] {
  const issues: PemIssue[] = [];
  const read = <T>(field: keyof Tls, parse: (text: string) => T, message: string): T | undefined => {
    const text = texts[field];
    try {
      return text === undefined ? undefined : parse(text);
    } catch {
      issues.push({ field, message });
      return undefined;
    }
  };
  const asPem = 'in PEM form, which begins with -----BEGIN';
  const certificate = (text: string) => new X509Certificate(text);
  read('ca', certificate, `must be one or more certificates ${asPem} CERTIFICATE-----`);
  const cert = read('cert', certificate, `must be a certificate ${asPem} CERTIFICATE-----`);
  const key = read<KeyObject>('key', createPrivateKey, 'must be a private key in PEM form, without a passphrase');
  if (cert !== undefined && key !== undefined && !cert.checkPrivateKey(key)) {
    issues.push({ field: 'key', message: 'does not belong to the certificate in cert' });
  }
  return issues;
}
