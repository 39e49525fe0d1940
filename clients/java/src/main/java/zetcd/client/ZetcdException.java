package zetcd.client;

import zetcd.messages.ErrorBody;
import zetcd.messages.ErrorKind;

/**
 * Thrown when a call fails. Use {@link #mayHaveHappened} to check whether the call may have taken effect anyway, and
 * {@link #canRetry} to check whether it is worth retrying.
 */
public sealed class ZetcdException extends RuntimeException
        permits UnknownOutcomeException, NotConnectedException, WatchCompactedException {
    private static final long serialVersionUID = 1;
    private static final int UNAVAILABLE = 14;
    private static final int UNAUTHENTICATED = 16;

    private final ErrorKind kind;
    private final int code;
    private final Retry retry;
    private final String detail;

    ZetcdException(ErrorKind kind, String text, int code, Retry retry, String detail) {
        super(detail.isEmpty() ? text : text + ": " + detail);
        this.kind = kind;
        this.code = code;
        this.retry = retry;
        this.detail = detail;
    }

    ZetcdException(ErrorKind kind, int code, Retry retry, String detail) {
        this(kind, kind.text(), code, retry, detail);
    }

    static ZetcdException of(ErrorBody body) {
        ErrorKind kind = ErrorKind.of(body.number(), body.text());
        return new ZetcdException(kind, body.text(), (int) body.code(), Retry.of(body.retry()), body.detail());
    }

    static ZetcdException timedOut(String detail) {
        return new ZetcdException(ErrorKind.DEADLINE_EXCEEDED, 4, Retry.SAFE, detail);
    }

    /** Returns the kind of error, as defined by the protocol. */
    public final ErrorKind kind() {
        return kind;
    }

    /** Returns the corresponding gRPC status code. */
    public final int code() {
        return code;
    }

    /** Returns the retry class reported by the member, which indicates whether the request can be resent. */
    public final Retry retry() {
        return retry;
    }

    /** Returns human-readable details, such as the field, limit or member involved. May be empty. */
    public final String detail() {
        return detail;
    }

    /** Returns whether the call may have taken effect. If so, check the current state before retrying. */
    public final boolean mayHaveHappened() {
        return this instanceof UnknownOutcomeException;
    }

    /** Returns true if the call had no effect and may succeed when retried later. */
    public final boolean canRetry() {
        return retry != Retry.NEVER && !mayHaveHappened();
    }

    final boolean isUnavailable() {
        return code == UNAVAILABLE;
    }

    final boolean isUnauthenticated() {
        return code == UNAUTHENTICATED;
    }
}
