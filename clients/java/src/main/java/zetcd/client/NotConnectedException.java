package zetcd.client;

import zetcd.messages.ErrorKind;

/** No member could be reached in time, or the client is closed. Nothing was sent. */
public final class NotConnectedException extends ZetcdException {
    private static final long serialVersionUID = 1;

    NotConnectedException(String detail) {
        super(ErrorKind.UNRECOGNIZED, "not connected", 14, Retry.SAFE, detail.replaceFirst("^not connected: ", ""));
    }
}
