package zetcd.client;

/** Indicates whether a failed request can be retried. */
public enum Retry {
    /** The request was not executed and is safe to retry. */
    SAFE,
    /** The request may or may not have been executed. */
    AMBIGUOUS,
    /** The request was not executed, and retrying it will fail until the cause is resolved. */
    NEVER;

    static Retry of(long number) {
        return number == 0 ? SAFE : number == 2 ? NEVER : AMBIGUOUS;
    }
}
