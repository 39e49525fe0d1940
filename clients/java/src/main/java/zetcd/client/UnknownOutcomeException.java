package zetcd.client;

import zetcd.messages.ErrorKind;

/**
 * Thrown when a write may or may not have been applied, either because the response was lost or because the member
 * itself does not know the outcome.
 */
public final class UnknownOutcomeException extends ZetcdException {
    private static final long serialVersionUID = 1;

    UnknownOutcomeException(String detail) {
        super(ErrorKind.UNKNOWN_OUTCOME, "the outcome is unknown", 14, Retry.AMBIGUOUS, detail);
    }

    UnknownOutcomeException(ZetcdException cause) {
        super(cause.kind(), "the outcome is unknown", cause.code(), Retry.AMBIGUOUS, cause.getMessage());
        initCause(cause);
    }
}
