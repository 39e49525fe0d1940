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
 * Fences writes whose outcome is unknown, so that they cannot be applied later (see "Fencing writes" in the protocol).
 *
 * <p>Writes and linearizable reads are blocked while a fence is pending. As a result, all the writes that a fence
 * must cover belong to the same session.
 */
final class Fence {
    /** The feature name used to advertise fencing in HELLO and WELCOME. */
    static final String FEATURE = "fence";

    /** The minimum timeout for a fence request. With a shorter timeout, every attempt might time out. */
    private static final long TIMEOUT_MIN = TimeUnit.SECONDS.toNanos(1);

    /** Whether writes can be fenced, according to the latest information from the members. */
    volatile boolean isAvailable;
    /** Whether the client has ever given up on a write that it could not fence. */
    boolean hasUnfencedWrite;

    private final Session session;
    private Bytes secret = Bytes.EMPTY;
    private FenceRequest pending;
    /** The latest fence request and the future for its response. The future is null if no call is in progress. */
    private FenceRequest asked;
    private CompletableFuture<FenceResponse> answer;

    Fence(Session session) {
        this.session = session;
    }

    /**
     * Returns whether a request must wait because it could observe, or be overwritten by, a write that has not been
     * fenced yet.
     */
    static boolean holdsBack(Request request) {
        return switch (request) {
            case RangeRequest range -> !range.serializable();
            case FenceRequest _, LeaseKeepAliveRequest _, AuthenticateRequest _, StatusRequest _, HealthRequest _ ->
                false;
            default -> true;
        };
    }

    boolean isPending() {
        return pending != null;
    }

    void begin(Welcome welcome) {
        secret = welcome.fenceSecret();
        isAvailable = !secret.isEmpty() && welcome.features().contains(FEATURE);
    }

    /**
     * Records that a call in the current session has ended with an unknown outcome. This happens before the caller is
     * notified.
     */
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

    /** Discards the result of the current fence request. A new request will be sent. */
    void forgetCall() {
        answer = null;
    }

    /**
     * Sends the pending fence request, or resumes the calls that were waiting for it. Called at the end of each event
     * loop iteration.
     */
    void tend(long now) {
        if (answer != null && answer.isDone()) {
            answer.whenComplete((_, error) -> settle((ZetcdException) error));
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
