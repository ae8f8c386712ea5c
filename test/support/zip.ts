/** Writes a zip archive at once. The product's streaming writer takes thousands of promises for a small one, and tap tracks each. */
import { gzipSync } from 'node:zlib';

export function zipSync(parts: Record<string, string>): Buffer {
  const files: Buffer[] = [];
  const entries: Buffer[] = [];
  let offset = 0;
  for (const [path, text] of Object.entries(parts)) {
    const name = Buffer.from(path);
    // A gzip file has a header of ten bytes, the deflated data, the checksum and the size.
    const gzip = gzipSync(text);
    const [data, checksum, size] = [gzip.subarray(10, -8), gzip.subarray(-8, -4), gzip.subarray(-4)];
    const [version, utf8, deflated, midnight, firstDay] = [20, 0x800, 8, 0, 0x21].map(uint16);
    const header = [
      version,
      utf8,
      deflated,
      midnight,
      firstDay,
      checksum,
      uint32(data.length),
      size,
      uint16(name.length),
      uint16(0),
    ];
    const file = Buffer.concat([uint32(0x04034b50), ...header, name, data]);
    files.push(file);
    entries.push(Buffer.concat([uint32(0x02014b50), version, ...header, Buffer.alloc(10), uint32(offset), name]));
    offset += file.length;
  }
  const directory = Buffer.concat(entries);
  const count = uint16(entries.length);
  const end = [uint32(0x06054b50), uint32(0), count, count, uint32(directory.length), uint32(offset), uint16(0)];
  return Buffer.concat([...files, directory, ...end]);
}

const uint16 = (value: number) => Buffer.of(value, value >> 8);
const uint32 = (value: number) => Buffer.of(value, value >> 8, value >> 16, value >> 24);
