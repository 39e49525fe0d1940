package zetcd.client;

import java.util.Optional;
import zetcd.messages.ErrorKind;

/** No member could be reached in time, or the client is closed. Nothing was sent. */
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

    /** Says whether the endpoints or the keys are the cause. */
    public Optional<ConnectFailure> connectFailure() {
        return Optional.ofNullable(failure);
    }
}
