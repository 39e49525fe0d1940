package zetcd.client;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.Function;
import zetcd.messages.Bytes;
import zetcd.messages.Compare;
import zetcd.messages.ErrorKind;
import zetcd.messages.PutRequest;
import zetcd.messages.RangeRequest;
import zetcd.messages.SortOrder;
import zetcd.messages.SortTarget;
import zetcd.messages.TxnRequest;
import zetcd.messages.TxnResponse;

/**
 * What lock and election have in common; it is as in etcd. Each contender for a name writes the key
 * {@code name/<lease in hexadecimal>} with its lease, and the oldest key owns the name.
 */
final class Contest {
    /** No key has this revision. */
    private static final long NO_REVISION = -1;

    final ZetcdClient client;
    final Lease lease;
    final Bytes name;
    final Bytes key;
    final boolean isElection;
    /** The last attempt that has owned the name, or null. It is set before the caller hears of it. */
    volatile Attempt owner;

    Contest(ZetcdClient client, Lease lease, Bytes name, boolean isElection) {
        this.isElection = isElection;
        this.client = client;
        this.lease = lease;
        this.name = name;
        this.key = prefix(name).plus(Bytes.of(Long.toHexString(lease.id())));
    }

    static Bytes prefix(Bytes name) {
        return name.plus(Bytes.of("/"));
    }

    /** Asks for the key that owns a name. */
    static RangeRequest oldest(Bytes name) {
        return Requests.getPrefix(prefix(name))
                .withLimit(1)
                .withSortOrder(SortOrder.ASCEND)
                .withSortTarget(SortTarget.CREATE);
    }

    PutRequest put(Bytes value) {
        return Requests.put(key, value).withLease(lease.id());
    }

    /** Returns the fencing token; 0 if the name is not owned, or the lease is lost. */
    long token() {
        Attempt last = owner;
        return last != null && last.isHeld && !lease.isLost() ? last.revision : 0;
    }

    /** Returns the condition that the name is owned with the token of this moment. */
    Compare isOwner() {
        long token = token();
        return Condition.createRevision(key).is(token == 0 ? NO_REVISION : token);
    }

    /** Waits for the name; returns the fencing token. Cancelling leaves the queue. */
    CompletableFuture<Long> acquire(Bytes value) {
        return start(new Attempt(this, value, true), token -> token);
    }

    /** Takes the name if nobody else has it, and says whether. */
    CompletableFuture<Boolean> tryAcquire() {
        return start(new Attempt(this, Bytes.EMPTY, false), token -> token != 0);
    }

    private <T> CompletableFuture<T> start(Attempt attempt, Function<Long, T> convert) {
        Outcome<T> outcome = new Outcome<>(() -> client.loop.run(attempt::leave));
        report(attempt.result.thenApply(convert), outcome);
        client.loop.run(attempt::start);
        return outcome;
    }

    /** Gives the name up, or waits for the release that has begun; does nothing if it was never owned. */
    CompletableFuture<Void> release() {
        Attempt last = owner;
        if (last == null) {
            return CompletableFuture.completedFuture(null);
        }
        last.isHeld = false;
        Outcome<Void> outcome = new Outcome<>(() -> { });
        client.loop.run(() -> report(last.release(), outcome));
        return outcome;
    }

    /** Changes the value; fails if the name is not owned. Cancelling fences the write. */
    CompletableFuture<Void> proclaim(Bytes value) {
        Compare isOwner = isOwner();
        CompletableFuture<Void> givenUp = new CompletableFuture<>();
        Outcome<Void> outcome = new Outcome<>(() -> client.loop.run(() -> givenUp.complete(null)));
        client.loop.run(() -> {
            CompletableFuture<TxnResponse> written = write(isOwner, value);
            givenUp.thenRun(() -> written.cancel(false));
            report(written.thenAccept(Contest::checkLead), outcome);
        });
        return outcome;
    }

    private static void checkLead(TxnResponse answer) {
        if (!answer.succeeded()) {
            throw new ZetcdException(ErrorKind.ELECTION_NOT_LEADER, 2, Retry.NEVER, "");
        }
    }

    /** Changes the value if a condition holds. Only the client's thread may call it. */
    CompletableFuture<TxnResponse> write(Compare condition, Bytes value) {
        return new Repetition(client, new TxnRequest(List.of(condition), List.of(put(value)), List.of())).result;
    }

    /** Passes what the client's thread has found on to the user's future. */
    private <T> void report(CompletableFuture<T> work, Outcome<T> outcome) {
        work.whenComplete((value, error) -> client.loop.callbacks.execute(
                () -> outcome.settle(value, error instanceof CompletionException ? error.getCause() : error)));
    }
}
