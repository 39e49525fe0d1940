package zetcd.client;

import zetcd.messages.AuthenticateResponse;
import zetcd.messages.Frame;
import zetcd.messages.MemberListRequest;
import zetcd.messages.MemberListResponse;
import zetcd.messages.Response;

/**
 * Asks for the member list.
 *
 * <p>The request is not a call, so nothing waits for it, and its outcome says nothing about whether the member serves.
 * The same goes for a login that only this request needs.
 */
final class Listing {
    private final Session session;
    private long askAt = Session.NEVER;
    /** The id of the unanswered request or of its login, or 0. */
    private long requestId;
    private boolean isLogin;
    private int logins;

    Listing(Session session) {
        this.session = session;
    }

    /** Forgets the unanswered request, and sets the time of the next one. */
    void reset(long askAt) {
        this.askAt = askAt;
        requestId = 0;
        logins = 0;
    }

    boolean awaits(long id) {
        return id != 0 && id == requestId;
    }

    boolean isLoggingIn() {
        return isLogin && requestId != 0;
    }

    long wakeAt() {
        return session.calls.canSend() ? askAt : Session.NEVER;
    }

    void askIfDue(long now) {
        if (now >= wakeAt()) {
            reset(now + Route.LIST_INTERVAL);
            ask();
        }
    }

    private void ask() {
        // A removed member would answer a serializable request with an old list.
        requestId = session.request(new MemberListRequest().withLinearizable(true).toBytes());
        isLogin = false;
    }

    void answered(Frame frame, long now) {
        requestId = 0;
        switch (frame.body(Response.class)) {
            case MemberListResponse list -> session.route.learn(list.members(), now);
            case AuthenticateResponse login when isLogin -> {
                session.login.token = login.token();
                ask();
            }
            default -> { }
        }
        session.calls.sendWaiting(now);
    }

    void refused(ZetcdException error, long now) {
        requestId = 0;
        // The login that completes last decides the session's user, so it must not overlap with the application's.
        if (!isLogin && !session.calls.hasLoginInFlight() && session.login.mends(error, logins++)) {
            requestId = session.request(session.login.request());
            isLogin = true;
        }
        session.calls.sendWaiting(now);
    }
}
