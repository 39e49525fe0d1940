package zetcd.client;

import zetcd.messages.AuthenticateRequest;
import zetcd.messages.ErrorKind;

/** Who a session speaks for, and which refusals a new log-in fixes. */
final class Login {
    private static final int LOGINS_MAX = 3;

    private String user;
    private String password;
    String token = "";
    /** Of the newest log-in; what has a smaller id was sent with an older token. */
    long requestId;

    Login(String user, String password) {
        this.user = user;
        this.password = password;
    }

    /** Keeps a log-in that the program has made itself, for later sessions and tokens. */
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

    /** Says whether it helps to log in and try again after an error. */
    boolean mends(ZetcdException error, int attempts) {
        if (user.isEmpty() || attempts >= LOGINS_MAX) {
            return false;
        }
        return switch (error.kind()) {
            case INVALID_AUTH_TOKEN, AUTH_OLD_REVISION -> true;
            // With a token, it is the name in the request that is empty.
            case USER_EMPTY -> token.isEmpty();
            default -> false;
        };
    }

    /** Says whether a refused log-in means that everybody is served. */
    static boolean isNeedless(ZetcdException error) {
        return error.kind() == ErrorKind.AUTH_NOT_ENABLED
                || error.kind() == ErrorKind.UNKNOWN_MESSAGE
                || error.kind() == ErrorKind.NOT_IMPLEMENTED_YET;
    }
}
