package zetcd.client;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.PriorityQueue;
import java.util.concurrent.TimeUnit;
import zetcd.messages.AuthenticateResponse;
import zetcd.messages.ErrorKind;
import zetcd.messages.Frame;
import zetcd.messages.RangeResponse;
import zetcd.messages.Response;

/**
 * Tracks a session's requests while they are queued, in flight, or waiting to be retried.
 *
 * <p>A write is sent only once, unless the member reports that it was not executed.
 */
final class Calls {
    private static final Pause RETRY_PAUSE = new Pause(10, 500);
    private static final long DEADLINE_MILLIS_MAX = 0xffffffffL;
    /** The number of consecutive rejections after which the client tries another member. */
    private static final int UNAVAILABLE_MAX = 3;
    /** How long a member may complete neither a lease renewal nor a write. This is longer than an election. */
    private static final long STALL_NANOS = TimeUnit.MILLISECONDS.toNanos(2500);
    private static final int RESOURCE_EXHAUSTED = 8;

    private record Retrial(long at, Call<?> call) {}

    private final Session session;
    private final Map<Long, Call<?>> inflight = new HashMap<>();
    private final Deque<Call<?>> waiting = new ArrayDeque<>();
    /** Calls that are waiting for the pending fence to complete. */
    private final Deque<Call<?>> held = new ArrayDeque<>();
    private final PriorityQueue<Retrial> retrials = new PriorityQueue<>(Comparator.comparingLong(Retrial::at));
    private int inflightMax = 1;
    private long bytesMax;
    private int unavailableCount;
    private long lastAnswer;
    /** When the member last completed a write, or when the session began. */
    private long writtenAt;
    /**
     * The error returned by the member if it is a learner. The client sends no more requests to a learner, and
     * disconnects once all in-flight writes have received a response.
     */
    private ZetcdException learnerRefusal;
    /** A lower bound on the deadlines of all calls. */
    private long deadline = Session.NEVER;

    Calls(Session session) {
        this.session = session;
    }

    void begin(long inflightMax, long bytesMax, long now) {
        this.inflightMax = Math.clamp(inflightMax, 1, Integer.MAX_VALUE);
        this.bytesMax = bytesMax;
        unavailableCount = 0;
        lastAnswer = now;
        writtenAt = now;
    }

    boolean isEmpty() {
        return waiting.isEmpty() && retrials.isEmpty() && !session.fence.isPending();
    }

    long wakeAt() {
        return retrials.isEmpty() ? deadline : Math.min(deadline, retrials.peek().at);
    }

    void submit(Call<?> call, long now) {
        if (call.isDone) {
            return;
        }
        deadline = Math.min(deadline, call.deadline);
        call.submittedAt = Math.min(call.submittedAt, now);
        waiting.add(call);
        session.want(now);
        sendWaiting(now);
    }

    void cancel(Call<?> call, long now) {
        if (!call.isDone) {
            call.isDone = true;
            drop(call);
            sendWaiting(now);
        }
    }

    private void drop(Call<?> call) {
        if (inflight.remove(call.id, call)) {
            session.send(Frame.encode(Frame.CANCEL, call.id));
            session.fence.abandon(call);
        }
    }

    /** Sends the calls that were waiting for a fence. */
    void resume(long now) {
        while (!held.isEmpty()) {
            waiting.addFirst(held.removeLast());
        }
        if (!waiting.isEmpty()) {
            session.want(now);
            sendWaiting(now);
        }
    }

    boolean canSend() {
        return session.isReady() && learnerRefusal == null && inflight.size() < inflightMax;
    }

    void sendWaiting(long now) {
        if (learnerRefusal != null) {
            if (!hasMutationInFlight()) {
                session.end(learnerRefusal, now, true);
            }
            return;
        }
        session.listing.askIfDue(now);
        while (canSend() && !waiting.isEmpty()) {
            Call<?> call = waiting.remove();
            if (call.isDone) {
                continue;
            }
            if (call.login != null && session.listing.isLoggingIn()) {
                // The login that completes last decides the session's user.
                waiting.addFirst(call);
                return;
            }
            if (call.waitsForFence && session.fence.isPending()) {
                held.add(call);
            } else {
                send(call, now);
            }
        }
    }

    private void send(Call<?> call, long now) {
        if (call.body.length > bytesMax) {
            String detail = call.body.length + " bytes, at most " + bytesMax + " are allowed";
            call.fail(new ZetcdException(ErrorKind.REQUEST_TOO_LARGE, 3, Retry.NEVER, detail));
            return;
        }
        call.begin(session.nextId(), now);
        inflight.put(call.id, call);
        long millis = TimeUnit.NANOSECONDS.toMillis(call.deadline - now) + 1;
        long bounded = Math.clamp(millis, 1, DEADLINE_MILLIS_MAX);
        session.send(Frame.encode(Frame.REQ, call.id, bounded, call.body));
    }

    // --- what the member says -----------------------------------------------------------------

    /** Handles a response. Returns false if no call is waiting for it. */
    boolean answered(Frame frame, long now) {
        Call<?> call = inflight.get(frame.requestId());
        if (call == null) {
            return false;
        }
        if (call.login != null) {
            session.login.adopt(call.login, frame.body(AuthenticateResponse.class).token());
        }
        call.succeed(frame.body(Response.class));
        inflight.remove(frame.requestId());
        lastAnswer = now;
        writtenAt = call.isRepeatable ? writtenAt : now;
        unavailableCount = 0;
        session.route.works();
        sendWaiting(now);
        return true;
    }

    void partlyAnswered(Frame frame, long now) {
        lastAnswer = now;
        Call<?> call = inflight.get(frame.requestId());
        if (call == null) {
            return;
        }
        long size = call.add(frame.body(RangeResponse.class), frame.bodySize());
        if (size > session.options.answerBytesMax()) {
            drop(call);
            String detail = "the answer has more than " + session.options.answerBytesMax() + " bytes; ask for less";
            call.fail(new ZetcdException(ErrorKind.INVALID_ARGUMENT, 3, Retry.NEVER, detail));
        }
    }

    /** Handles an error response. Returns false if no in-flight call has this id. */
    boolean refused(long id, ZetcdException error, long now) {
        Call<?> call = inflight.remove(id);
        if (call == null) {
            return false;
        }
        call.lastError = error;
        if (session.login.mends(error, call.attempts)) {
            call.attempts++;
            call.isSent = false;
            waiting.addFirst(call);
            session.logInAfter(id, now);
        } else if (isWorthAnotherTry(call, error)) {
            call.isSent = false;
            long at = now + RETRY_PAUSE.after(call.attempts++, session.random);
            if (at < call.deadline) {
                retrials.add(new Retrial(at, call));
            } else {
                call.fail(error);
            }
        } else {
            boolean isUnknown = error.retry() == Retry.AMBIGUOUS && !call.isRepeatable;
            if (isUnknown) {
                session.fence.abandon(call);
            }
            call.fail(isUnknown ? new UnknownOutcomeException(error) : explained(error));
        }
        if (endangersLease(call, error, now)) {
            session.leave(error, now);
        } else if (isHidden(error)) {
            lastAnswer = now;
            unavailableCount = 0;
        } else if (error.isUnavailable() && ++unavailableCount >= UNAVAILABLE_MAX) {
            session.moveOn(error, now);
        }
        sendWaiting(now);
        return true;
    }

    /** Every member hides the same keys, so neither this error nor a timeout of its retry is a reason to fail over. */
    private static boolean isHidden(ZetcdException error) {
        return error != null && error.kind() == ErrorKind.KEY_HIDDEN;
    }

    /** Returns whether a call is a lease renewal that has failed because the member has stopped serving. */
    private boolean endangersLease(Call<?> call, ZetcdException error, long now) {
        return call.isRenewal && call.isDone && error.code() != RESOURCE_EXHAUSTED
                && now - Math.max(call.submittedAt, writtenAt) >= STALL_NANOS;
    }

    /** Switches from a learner to the next member. A rejected watch or login is retried when the new session starts. */
    void leaveLearner(long id, ZetcdException error, long now) {
        Call<?> call = inflight.remove(id);
        if (call != null) {
            call.lastError = error;
            call.isSent = false;
            waiting.add(call);
        }
        learnerRefusal = error;
        sendWaiting(now);
    }

    private static boolean isWorthAnotherTry(Call<?> call, ZetcdException error) {
        boolean isSafe = error.retry() == Retry.SAFE && !error.isUnauthenticated();
        return call.isRetried && (isSafe || error.retry() == Retry.AMBIGUOUS && call.isRepeatable);
    }

    private static ZetcdException explained(ZetcdException error) {
        return error.kind() != ErrorKind.UNKNOWN_MESSAGE
                ? error
                : new ZetcdException(ErrorKind.NOT_CAPABLE, 9, Retry.NEVER,
                        "the version of the member that was asked does not know this request");
    }

    // --- ends ---------------------------------------------------------------------------------

    /**
     * Requeues the requests that the member did not read, so that they are sent in the next session. An id of 0 means
     * that the member did not report which requests were unread.
     */
    void takeBack(long firstUnreadId, ZetcdException error) {
        for (Call<?> call : newestFirst()) {
            if (firstUnreadId > 0 && call.id >= firstUnreadId) {
                inflight.remove(call.id);
                call.lastError = error;
                call.isSent = false;
                waiting.addFirst(call);
            }
        }
    }

    private List<Call<?>> newestFirst() {
        List<Call<?>> unanswered = new ArrayList<>(inflight.values());
        unanswered.sort(Comparator.comparingLong((Call<?> each) -> each.id).reversed());
        return unanswered;
    }

    /** Handles the loss of the session. Idempotent requests are requeued for the next session. */
    void lost(ZetcdException error) {
        learnerRefusal = null;
        List<Call<?>> unanswered = newestFirst();
        inflight.clear();
        for (Call<?> call : unanswered) {
            call.lastError = error;
            if (call.isRepeatable) {
                call.isSent = false;
                waiting.addFirst(call);
            } else {
                session.fence.abandon(call);
                call.fail(new UnknownOutcomeException("the connection was lost: " + error.getMessage()));
            }
        }
    }

    /** Returns whether a write is in flight. If so, closing the session would leave its outcome unknown. */
    boolean hasMutationInFlight() {
        return inflight.values().stream().anyMatch(each -> !each.isRepeatable);
    }

    boolean hasLoginInFlight() {
        return inflight.values().stream().anyMatch(each -> each.login != null);
    }

    /** Fails all calls that are waiting to be sent. */
    void failWaiting(ZetcdException error) {
        retrials.forEach(each -> waiting.add(each.call));
        retrials.clear();
        waiting.addAll(held);
        held.clear();
        waiting.stream().filter(each -> !each.isDone).forEach(each -> each.fail(error));
        waiting.clear();
    }

    void handleTimer(long now) {
        if (now >= deadline) {
            expire(now);
        }
        while (!retrials.isEmpty() && retrials.peek().at <= now) {
            submit(retrials.remove().call, now);
        }
    }

    /** Fails every call whose deadline has passed. */
    private void expire(long now) {
        deadline = Session.NEVER;
        ZetcdException unanswered = null;
        ZetcdException urgent = null;
        List<Call<?>> all = new ArrayList<>(inflight.values());
        all.addAll(held);
        all.addAll(waiting);
        retrials.forEach(each -> all.add(each.call));
        for (Call<?> call : all) {
            if (call.isDone) {
                continue;
            }
            if (call.deadline > now) {
                deadline = Math.min(deadline, call.deadline);
                continue;
            }
            drop(call);
            ZetcdException error = expired(call);
            call.fail(error);
            if (endangersLease(call, error, now)) {
                urgent = error;
            } else if (call.isSent && lastAnswer < call.sentAt && !isHidden(call.lastError)) {
                unanswered = error;
            }
        }
        held.removeIf(each -> each.isDone);
        waiting.removeIf(each -> each.isDone);
        retrials.removeIf(each -> each.call.isDone);
        if (urgent != null) {
            session.leave(urgent, now);
        } else if (unanswered != null) {
            session.moveOn(unanswered, now);
        }
        sendWaiting(now);
    }

    private ZetcdException expired(Call<?> call) {
        if (call.isSent && !call.isRepeatable) {
            return new UnknownOutcomeException("no answer before the deadline");
        }
        if (!call.isSent && !session.isReady()) {
            NotConnectedException obstacle = session.obstacle();
            return call.lastError == null || obstacle.connectFailure().isPresent() ? obstacle : call.lastError;
        }
        if (call.lastError != null) {
            return call.lastError;
        }
        boolean isHeld = !call.isSent && session.fence.isPending();
        return ZetcdException.timedOut(isHeld ? "an earlier write is not fenced yet" : "no answer before the deadline");
    }
}
