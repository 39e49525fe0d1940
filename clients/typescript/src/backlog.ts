/** What one loop over a cache's updates has not seen yet. Keys and values are Latin-1 texts, one character a byte. */

/** A key that was created, changed or deleted. */
export interface CacheChange {
  readonly key: Buffer;
  /** The new value, or undefined if the key was deleted. */
  readonly value: Buffer | undefined;
}

export type Values = ReadonlyMap<string, string>;

/** Its size is bounded by the keys that the loop saw last and those that exist now, however many changes came between. */
export class Backlog {
  /** For each key that differs now, the value that the loop saw last. */
  readonly #seen = new Map<string, string | undefined>();

  get isEmpty(): boolean {
    return this.#seen.size === 0;
  }

  note(key: string, before: string | undefined, now: string | undefined): void {
    const seen = this.#seen.has(key) ? this.#seen.get(key) : before;
    if (seen === now) this.#seen.delete(key);
    else this.#seen.set(key, seen);
  }

  /** Compares values, because a restored cluster can have another value at the same revision. */
  noteAll(before: Values, now: Values): void {
    for (const [key, value] of now) this.note(key, before.get(key), value);
    for (const [key, value] of before) if (!now.has(key)) this.note(key, value, undefined);
  }

  /** Empties the backlog, and returns the changes that lead to `values`, in key order. */
  take(values: Values): CacheChange[] {
    const keys = [...this.#seen.keys()].sort();
    this.#seen.clear();
    return keys.map((key) => ({ key: Buffer.from(key, "latin1"), value: valueOf(values, key) }));
  }
}

export function valueOf(values: Values, key: string): Buffer | undefined {
  const value = values.get(key);
  return value === undefined ? undefined : Buffer.from(value, "latin1");
}
