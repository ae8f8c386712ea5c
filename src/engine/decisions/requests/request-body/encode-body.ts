/**
 * Turns the body of a job into the bytes of its call. The content type selects the encoding of a JSON body. Text and base64
 * are sent byte for byte. The intake runs the same code, so that it rejects a body that could never be sent.
 */
import type { BodyKind } from '../../../model/jobs/job.ts';
import { BodyError } from './body-error.ts';
import { encodeForm } from './form.ts';
import { encodeMultipart } from './multipart.ts';

export interface EncodedBody {
  readonly contentType: string;
  /** A text is sent as UTF-8. */
  readonly body: string | Buffer;
}

/**
 * @param body JSON text, or the text of `body_text` or `body_base64`
 * @param declared the content type of the upstream or the item
 */
export function encodeBody(body: string, kind: BodyKind, declared: string | undefined): EncodedBody | BodyError {
  if (kind.bodyIsBase64) {
    return { contentType: declared ?? 'application/octet-stream', body: Buffer.from(body, 'base64') };
  }
  if (kind.bodyIsText) return { contentType: declared ?? 'text/plain; charset=utf-8', body };
  if (!isForm(declared)) return { contentType: declared ?? 'application/json', body };
  try {
    return /^\s*multipart/i.test(declared) ? encodeMultipart(body) : { contentType: declared, body: encodeForm(body) };
  } catch (error) {
    if (error instanceof BodyError) return error;
    throw error;
  }
}

/** Whether a JSON body is sent as one of the two kinds of forms. */
export function isForm(contentType: string | undefined): contentType is string {
  return contentType !== undefined && formTypes.test(contentType);
}

const formTypes = /^\s*(?:application\/x-www-form-urlencoded|multipart\/form-data)\s*(?:;|$)/i;
