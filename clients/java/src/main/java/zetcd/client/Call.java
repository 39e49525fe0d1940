package zetcd.client;

import java.util.ArrayList;
import java.util.List;
import java.util.function.BiConsumer;
import zetcd.messages.AuthenticateRequest;
import zetcd.messages.KeyValue;
import zetcd.messages.LeaseKeepAliveRequest;
import zetcd.messages.MalformedException;
import zetcd.messages.MoveLeaderRequest;
import zetcd.messages.RangeRequest;
import zetcd.messages.RangeResponse;
import zetcd.messages.Repeatable;
import zetcd.messages.Request;
import zetcd.messages.Response;
import zetcd.messages.TxnRequest;

/** Tracks a request until it completes with a response or an error. Modified only on the client's thread. */
final class Call<R extends Response> {
    final byte[] body;
    final long deadline;
    /** Whether the request is idempotent. */
    final boolean isRepeatable;
    /** False if a rejection by the member should be reported to the caller without a retry. */
    final boolean isRetried;
    final boolean waitsForFence;
    final boolean isRenewal;
    /** The login request, or null if this call is not a login. */
    final AuthenticateRequest login;

    long id;
    /** Whether the request may have reached the member in the current session. */
    boolean isSent;
    long submittedAt = Session.NEVER;
    long sentAt;
    int attempts;
    ZetcdException lastError;
    boolean isDone;

    private final Class<R> type;
    /** Called with either the response or the error. The other argument is null. */
    private final BiConsumer<R, Throwable> onEnd;
    private final List<KeyValue> parts = new ArrayList<>();
    private long partBytes;

    Call(Request request, Class<R> type, long deadline, BiConsumer<R, Throwable> onEnd) {
        this.body = request.toBytes();
        this.login = request instanceof AuthenticateRequest asked ? asked : null;
        this.type = type;
        this.deadline = deadline;
        this.onEnd = onEnd;
        this.waitsForFence = Fence.holdsBack(request);
        this.isRepeatable = request instanceof TxnRequest txn
                ? txn.success().stream().allMatch(RangeRequest.class::isInstance)
                        && txn.failure().stream().allMatch(RangeRequest.class::isInstance)
                : Repeatable.isRepeatable(request);
        this.isRenewal = request instanceof LeaseKeepAliveRequest;
        this.isRetried = !(request instanceof MoveLeaderRequest);
    }

    void begin(long id, long now) {
        this.id = id;
        isSent = true;
        sentAt = now;
        parts.clear();
        partBytes = 0;
    }

    /** Adds one part of a large response, and returns the total number of bytes received so far. */
    long add(RangeResponse part, int size) {
        parts.addAll(part.kvs());
        partBytes += size;
        return partBytes;
    }

    /**
     * Completes the call with a response.
     *
     * @throws MalformedException if the response type does not match the request
     */
    void succeed(Response response) {
        Response whole = response;
        if (!parts.isEmpty() && response instanceof RangeResponse last) {
            parts.addAll(last.kvs());
            whole = last.withKvs(parts);
        }
        if (!type.isInstance(whole)) {
            throw new MalformedException(whole.getClass().getSimpleName() + " is no answer to this request");
        }
        isDone = true;
        onEnd.accept(type.cast(whole), null);
    }

    void fail(ZetcdException error) {
        isDone = true;
        onEnd.accept(null, error);
    }
}
