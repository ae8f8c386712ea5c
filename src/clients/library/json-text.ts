/** Writes a value as JSON. A bigint becomes a number with all its digits, which the service passes on unchanged. */

export function jsonText(value: unknown): string {
  try {
    return JSON.stringify(value);
  } catch {
    // `JSON.stringify` refuses a bigint, and cannot write raw text before Node 21. No string of the value has this mark.
    const mark = crypto.randomUUID();
    const marked = JSON.stringify(value, (_name, each: unknown) =>
      typeof each === 'bigint' ? `${mark}${each}` : each,
    );
    return marked.replace(new RegExp(`"${mark}(-?\\d+)"`, 'g'), '$1');
  }
}
