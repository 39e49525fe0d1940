/** Reports what happens in the background to the user's logging hook. */

export type LogLevel = "info" | "warn";

/** Gets an event, such as "session ended", and its fields, such as `endpoint` and `error`. */
export type Log = (level: LogLevel, message: string, fields: Readonly<Record<string, string>>) => void;

/** A hook that cannot disturb the client: it runs after the current step, and its exceptions become warnings. */
export function detached(log: Log | undefined): Log {
  if (log === undefined) return () => undefined;
  return (level, message, fields) => {
    queueMicrotask(() => {
      try {
        log(level, message, fields);
      } catch (error) {
        process.emitWarning(`zetcd: the log function failed: ${messageOf(error)}`);
      }
    });
  };
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
