package zetcd.client;

import java.util.Optional;
import zetcd.messages.ErrorKind;

/** Thrown when no member could be reached in time, or when the client is closed. The request was not sent. */
public final class NotConnectedException extends ZetcdException {
    private static final long serialVersionUID = 1;

    private final ConnectFailure failure;

    NotConnectedException(String detail) {
        this(detail, null, Retry.SAFE);
    }

    NotConnectedException(String detail, ConnectFailure failure, Retry retry) {
        super(ErrorKind.UNRECOGNIZED, "not connected", 14, retry, detail.replaceFirst("^not connected: ", ""));
        this.failure = failure;
    }

    /** Returns the configuration error, if the failure was caused by incorrect endpoints or keys. */
    public Optional<ConnectFailure> connectFailure() {
        return Optional.ofNullable(failure);
    }
}
