/** Reports background events to the application's logging hook. */

export type LogLevel = "info" | "warn";
export type Fields = Readonly<Record<string, string>>;

/** A logging hook. It receives an event name, such as "session ended", and fields such as `endpoint` and `error`. */
export type Log = (level: LogLevel, message: string, fields: Fields) => void;

/** The hook for warnings that a program should hear of even if it has no hook of its own. */
export const emitWarning: Log = (_, message, fields) => {
  process.emitWarning(`zetcd: ${message}`, { detail: JSON.stringify(fields) });
};

/**
 * Wraps a logging hook so that it cannot interfere with the client. The hook runs asynchronously, and any exceptions
 * are emitted as warnings.
 */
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
