package zetcd.client;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import zetcd.messages.AuthenticateRequest;
import zetcd.messages.Bytes;
import zetcd.messages.FenceRequest;
import zetcd.messages.FenceResponse;
import zetcd.messages.HealthRequest;
import zetcd.messages.LeaseKeepAliveRequest;
import zetcd.messages.RangeRequest;
import zetcd.messages.Request;
import zetcd.messages.StatusRequest;
import zetcd.messages.Welcome;

/**
 * Fences the writes whose outcome is unknown, so that none of them happens later (protocol, 15.6).
 *
 * <p>While a fence is pending, writes and linearizable reads wait. So all writes that it has to cover were sent
 * in one session.
 */
final class Fence {
    /** The feature of HELLO and WELCOME. */
    static final String FEATURE = "fence";

    /** With less time, no answer might ever come in time. */
    private static final long TIMEOUT_MIN = TimeUnit.SECONDS.toNanos(1);

    /** Whether writes are fenced, as far as the members have said. */
    volatile boolean isAvailable;
    /** Whether the client has ever given up on a write that it could not fence. */
    boolean hasUnfencedWrite;

    private final Session session;
    private Bytes secret = Bytes.EMPTY;
    private FenceRequest pending;
    /** What the last call has asked, and its answer; null = there is no call. */
    private FenceRequest asked;
    private CompletableFuture<FenceResponse> answer;

    Fence(Session session) {
        this.session = session;
    }

    /** Says whether a request could show, or be overwritten by, a write that is not fenced yet. */
    static boolean holdsBack(Request request) {
        if (request instanceof RangeRequest range) {
            return !range.serializable();
        }
        return !(request instanceof FenceRequest
                || request instanceof LeaseKeepAliveRequest
                || request instanceof AuthenticateRequest
                || request instanceof StatusRequest
                || request instanceof HealthRequest);
    }

    boolean isPending() {
        return pending != null;
    }

    void begin(Welcome welcome) {
        secret = welcome.fenceSecret();
        isAvailable = !secret.isEmpty() && welcome.features().contains(FEATURE);
    }

    /** Notes that a call of the current session ends without a certain answer. Its caller is told afterwards. */
    void abandon(Call<?> call) {
        if (call.isRepeatable) {
            return;
        }
        if (secret.isEmpty()) {
            hasUnfencedWrite = true;
        } else {
            pending = new FenceRequest(secret, pending == null ? call.id : Math.max(call.id, pending.lastId()));
        }
    }

    /** Ignores how its call ends. Another one follows. */
    void forgetCall() {
        answer = null;
    }

    /** Sends the pending fence, or the calls that have waited for it. Each turn of the client ends with this. */
    void tend(long now) {
        if (answer != null && answer.isDone()) {
            answer.whenComplete((response, error) -> settle((ZetcdException) error));
            answer = null;
            if (pending == null) {
                session.calls.resume(now);
            }
        }
        if (pending != null && answer == null) {
            long deadline = now + Math.max(TIMEOUT_MIN, session.options.timeout().toNanos());
            Outcome<FenceResponse> outcome = new Outcome<>(() -> { });
            asked = pending;
            answer = outcome;
            session.calls.submit(new Call<>(asked, FenceResponse.class, deadline, outcome::settle), now);
        }
    }

    private void settle(ZetcdException error) {
        if (error == null && asked.equals(pending)) {
            session.log.info("session fenced", "last_id=" + asked.lastId());
            pending = null;
            isAvailable = true;
        } else if (error != null && (error.retry() == Retry.NEVER || error.isUnauthenticated())) {
            session.log.warn("fence refused, writes may still happen", "error=" + error.getMessage());
            pending = null;
            isAvailable = false;
            hasUnfencedWrite = true;
        }
    }
}
