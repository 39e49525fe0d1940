package zetcd.client;

import java.util.ArrayList;
import java.util.List;
import java.util.function.BiConsumer;
import zetcd.messages.AuthenticateRequest;
import zetcd.messages.KeyValue;
import zetcd.messages.MalformedException;
import zetcd.messages.MoveLeaderRequest;
import zetcd.messages.RangeRequest;
import zetcd.messages.RangeResponse;
import zetcd.messages.Repeatable;
import zetcd.messages.Request;
import zetcd.messages.Response;
import zetcd.messages.TxnRequest;

/** One request until it has its answer or its error. Only the thread of the client changes it. */
final class Call<R extends Response> {
    final byte[] body;
    final long deadline;
    /** Whether doing it twice is doing it once. */
    final boolean isRepeatable;
    /** False if who asked wants to hear that this member does not do it. */
    final boolean isRetried;
    final boolean waitsForFence;
    /** The request if it is a log-in, and null otherwise. */
    final AuthenticateRequest login;

    long id;
    /** Whether the current session may have carried it to the member. */
    boolean isSent;
    long sentAt;
    int attempts;
    ZetcdException lastError;
    boolean isDone;

    private final Class<R> type;
    /** Takes the answer or the error, and the other one as null. */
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
        this.isRetried = !(request instanceof MoveLeaderRequest);
    }

    void begin(long id, long now) {
        this.id = id;
        isSent = true;
        sentAt = now;
        parts.clear();
        partBytes = 0;
    }

    /** Takes a part of a large answer; returns how many bytes there are now. */
    long add(RangeResponse part, int size) {
        parts.addAll(part.kvs());
        partBytes += size;
        return partBytes;
    }

    /**
     * Ends with an answer.
     *
     * @throws MalformedException it answers something else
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
