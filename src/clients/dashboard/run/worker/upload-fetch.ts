/**
 * A `fetch` for the client's streams of lines. Over HTTP/1.1, a browser sends only a body that is complete, and reads the response
 * after it. So the lines become a Blob, and go by XMLHttpRequest, which alone reports how much has been sent.
 */

export function fetchWithUploads(onUpload: (share: number) => void): typeof fetch {
  return async (url, init = {}) => {
    const { body } = init;
    if (typeof body !== 'object' || body === null || !(Symbol.asyncIterator in body)) return fetch(url, init);
    return upload(String(url), init, await blobOf(body as AsyncIterable<Uint8Array>), onUpload);
  };
}

export async function blobOf(pieces: AsyncIterable<Uint8Array>): Promise<Blob> {
  return new Blob(await Array.fromAsync(pieces as AsyncIterable<Uint8Array<ArrayBuffer>>));
}

function upload(url: string, init: RequestInit, body: Blob, onUpload: (share: number) => void): Promise<Response> {
  const request = new XMLHttpRequest();
  request.open(init.method ?? 'POST', url);
  for (const [name, value] of new Headers(init.headers)) request.setRequestHeader(name, value);
  request.upload.onprogress = ({ loaded }) => onUpload(loaded / body.size);
  init.signal?.addEventListener('abort', () => request.abort());
  return new Promise((resolve, reject) => {
    const texts = new ReadableStream<string>({
      start(controller) {
        let read = 0;
        request.onprogress = () => {
          const text = request.responseText.slice(read);
          read += text.length;
          controller.enqueue(text);
        };
        request.onload = () => {
          controller.enqueue(request.responseText.slice(read));
          controller.close();
        };
        request.onerror = request.onabort = () => {
          const error = new TypeError('the connection broke');
          controller.error(error);
          reject(error);
        };
      },
    });
    request.onreadystatechange = () => {
      if (request.readyState !== request.HEADERS_RECEIVED) return;
      const lines = request.getAllResponseHeaders().matchAll(/^([^:\r\n]+): (.*)$/gm);
      const headers = [...lines].map(([, name, value]): [string, string] => [name!, value!]);
      resolve(new Response(texts.pipeThrough(new TextEncoderStream()), { status: request.status, headers }));
    };
    request.send(body);
  });
}
