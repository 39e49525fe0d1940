package zetcd.client;

import zetcd.messages.ErrorBody;
import zetcd.messages.ErrorKind;

/**
 * A call has failed. {@link #mayHaveHappened} says whether it may have changed something all the same,
 * and {@link #canRetry} whether it makes sense to do it again.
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

    /** Which error of the protocol it is. */
    public final ErrorKind kind() {
        return kind;
    }

    /** The status code of gRPC that belongs to it. */
    public final int code() {
        return code;
    }

    /** What the member said about sending the same request again. */
    public final Retry retry() {
        return retry;
    }

    /** Which field, limit or member it was, for people; may be empty. */
    public final String detail() {
        return detail;
    }

    /** Says whether the call may have changed something. Look before you do it again. */
    public final boolean mayHaveHappened() {
        return this instanceof UnknownOutcomeException;
    }

    /** Says whether nothing was changed, and the same call may succeed later. */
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
