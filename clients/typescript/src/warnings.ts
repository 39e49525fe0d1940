/** Warnings about recipes that make no progress, which no caller would hear of. */
import { messageOf, type Fields } from "./log.js";
import type { Settings } from "./options.js";

/** How long a recipe must keep failing before that is a warning. An ordinary election is shorter. */
const PERSISTENT_MS = 5000;
/** The number of names for which a client remembers that it has warned. */
const BLOCKED_NAMES_MAX = 1024;

/**
 * Tells why a recipe fails. It warns once for each series of failures that persists, and names a later error than the
 * first, which is often only a lost connection.
 */
export class FailureLog {
  #since: number | undefined;
  #hasWarned = false;

  /** `subject` names the recipe. */
  constructor(
    private readonly settings: Settings,
    private readonly message: string,
    private readonly subject: Fields,
  ) {}

  record(error: unknown): void {
    const fields = { ...this.subject, error: messageOf(error) };
    if (this.#since === undefined) {
      this.#since = performance.now();
      this.settings.log("info", this.message, fields);
    } else if (!this.#hasWarned && performance.now() - this.#since >= PERSISTENT_MS) {
      this.#hasWarned = true;
      this.settings.visibleLog("warn", this.message, fields);
    }
  }

  /** Ends the series, because an attempt has succeeded. */
  reset(): void {
    this.#since = undefined;
    this.#hasWarned = false;
  }
}

/** For each client, the names that it has warned about. */
const blockedNames = new WeakMap<Settings, Set<string>>();

/** Warns, once for each name, that a key in its queue is no contender's. */
export function warnOfStranger(settings: Settings, name: string, key: string): void {
  const names = blockedNames.getOrInsertComputed(settings, () => new Set());
  if (names.has(name)) return;
  if (names.size === BLOCKED_NAMES_MAX) names.clear();
  names.add(name);
  const message = "lock or election blocked by a key that is no contender's; choose a name without other keys below it";
  settings.visibleLog("warn", message, { name, key });
}
