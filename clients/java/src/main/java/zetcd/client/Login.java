package zetcd.client;

import zetcd.messages.AuthenticateRequest;
import zetcd.messages.ErrorKind;

/** Stores a session's credentials and determines which errors can be resolved by logging in again. */
final class Login {
    private static final int LOGINS_MAX = 3;

    private String user;
    private String password;
    String token = "";
    /** The id of the latest login request. Requests with lower ids were sent with an older token. */
    long requestId;

    Login(String user, String password) {
        this.user = user;
        this.password = password;
    }

    /**
     * Saves the credentials from an explicit login by the application, for use in later sessions and token renewals.
     */
    void adopt(AuthenticateRequest request, String token) {
        this.user = request.name();
        this.password = request.password();
        this.token = token;
    }

    boolean isNeeded() {
        return !user.isEmpty() && token.isEmpty();
    }

    byte[] request() {
        return new AuthenticateRequest(user).withPassword(password).toBytes();
    }

    /** Returns whether logging in and retrying could resolve the error. */
    boolean mends(ZetcdException error, int attempts) {
        if (user.isEmpty() || attempts >= LOGINS_MAX) {
            return false;
        }
        return switch (error.kind()) {
            case INVALID_AUTH_TOKEN, AUTH_OLD_REVISION -> true;
            // If the session has a token, this error refers to an empty user name in the request itself.
            case USER_EMPTY -> token.isEmpty();
            default -> false;
        };
    }

    /** Returns whether a login error indicates that the member does not require authentication. */
    static boolean isNeedless(ZetcdException error) {
        return error.kind() == ErrorKind.AUTH_NOT_ENABLED
                || error.kind() == ErrorKind.UNKNOWN_MESSAGE
                || error.kind() == ErrorKind.NOT_IMPLEMENTED_YET;
    }
}
