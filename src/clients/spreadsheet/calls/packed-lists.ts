/** Lists with one entry for each row. They are typed arrays, which take a fraction of the memory of JavaScript values. */

/** The array itself if it has this index, and otherwise a longer copy. */
export function withRoomFor<A extends Uint8Array | Uint16Array | Uint32Array | Float64Array>(
  array: A,
  index: number,
): A {
  if (index < array.length) return array;
  const longer = new (array.constructor as new (length: number) => A)(Math.max(index + 1, 2 * array.length));
  longer.set(array);
  return longer;
}

export class NumberList {
  #numbers = new Uint32Array(1_024);
  length = 0;

  push(number: number): void {
    this.#numbers = withRoomFor(this.#numbers, this.length);
    this.#numbers[this.length++] = number;
  }

  at(index: number): number {
    return this.#numbers[index] ?? 0;
  }
}

export class TextList {
  #bytes = new Uint8Array(16_384);
  readonly #ends = new NumberList();

  push(text: string): void {
    const bytes = new TextEncoder().encode(text);
    const start = this.#ends.at(this.#ends.length - 1);
    if (start + bytes.length > this.#bytes.length) {
      const old = this.#bytes;
      this.#bytes = new Uint8Array(2 * (start + bytes.length));
      this.#bytes.set(old);
    }
    this.#bytes.set(bytes, start);
    this.#ends.push(start + bytes.length);
  }

  at(index: number): string {
    return new TextDecoder().decode(this.#bytes.subarray(this.#ends.at(index - 1), this.#ends.at(index)));
  }
}
