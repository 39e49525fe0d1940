package zetcd.client;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Executor;
import java.util.function.Function;
import zetcd.messages.Bytes;
import zetcd.messages.Compare;
import zetcd.messages.ErrorKind;
import zetcd.messages.KeyValue;
import zetcd.messages.PutRequest;
import zetcd.messages.RangeRequest;
import zetcd.messages.SortOrder;
import zetcd.messages.SortTarget;
import zetcd.messages.TxnRequest;
import zetcd.messages.TxnResponse;

/**
 * The logic shared by locks and elections, which work the same way as in etcd. Each contender creates the key {@code
 * name/<lease in hexadecimal>} and attaches it to its lease. The contender with the oldest key is the owner.
 */
final class Contest {
    /** A revision that never matches any key. */
    private static final long NO_REVISION = -1;

    final ZetcdClient client;
    final Lease lease;
    final Bytes name;
    final Bytes key;
    final boolean isElection;
    /** The most recent attempt that acquired ownership, or null. Set before the caller is notified. */
    volatile Attempt owner;

    Contest(ZetcdClient client, Lease lease, Bytes name, boolean isElection) {
        this.isElection = isElection;
        this.client = client;
        this.lease = lease;
        this.name = name;
        this.key = keyOf(lease.id());
    }

    private Bytes keyOf(long leaseId) {
        return prefix(name).plus(Bytes.of(Long.toHexString(leaseId)));
    }

    static Bytes prefix(Bytes name) {
        return name.plus(Bytes.of("/"));
    }

    /** Returns a request that reads the current owner's key. */
    static RangeRequest oldest(Bytes name) {
        return Requests.getPrefix(prefix(name))
                .withLimit(1)
                .withSortOrder(SortOrder.ASCEND)
                .withSortTarget(SortTarget.CREATE);
    }

    PutRequest put(Bytes value) {
        return Requests.put(key, value).withLease(lease.id());
    }

    /** Returns the fencing token, or 0 if this contender is not the owner or its lease has been lost. */
    long token() {
        Attempt last = owner;
        return last != null && last.isHeld && !lease.isLost() ? last.revision : 0;
    }

    /** Returns a condition that is true as long as this contender remains the owner under its current fencing token. */
    Compare isOwner() {
        long token = token();
        return Condition.createRevision(key).is(token == 0 ? NO_REVISION : token);
    }

    /**
     * Waits to acquire ownership and returns the fencing token. Canceling the future removes this contender from the
     * queue.
     */
    CompletableFuture<Long> acquire(Bytes value) {
        return start(new Attempt(this, value, true), token -> token);
    }

    /** Acquires ownership if there is no other owner, and returns whether it succeeded. */
    CompletableFuture<Boolean> tryAcquire() {
        return start(new Attempt(this, Bytes.EMPTY, false), token -> token != 0);
    }

    private <T> CompletableFuture<T> start(Attempt attempt, Function<Long, T> convert) {
        Outcome<T> outcome = new Outcome<>(() -> client.loop.run(attempt::leave));
        report(attempt.result.thenApply(convert), outcome, callbacks -> client.loop.callbacks.execute(() -> {
            attempt.continuation = Thread.currentThread();
            callbacks.run();
            attempt.continuation = null;
        }));
        client.loop.run(attempt::start);
        return outcome;
    }

    /**
     * Releases ownership, or waits for a release that is already in progress. Does nothing if ownership was never
     * acquired.
     */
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

    /** Updates the key's value, or fails if this contender is not the owner. Canceling the future fences the write. */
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

    /** Updates the key's value if the condition is true. Must be called on the client's thread. */
    CompletableFuture<TxnResponse> write(Compare condition, Bytes value) {
        return new Repetition(client, new TxnRequest(List.of(condition), List.of(put(value)), List.of())).result;
    }

    /** Explains once why a periodic job no longer runs. Must be called on the client's thread. */
    void warnOfKeptHold() {
        if (lease.warnedNames.add(name)) {
            client.loop.log.warnVisibly("one holder has kept other callers from acquiring the lock for a long time",
                    "name=" + name + "; if this is a periodic job whose runs never overlap, share one lock object, and"
                    + " write `if (lock.isHeld() && await(client.get(lock.key())).count() == 0) { lock.close(); }`"
                    + " and then `if (lock.isHeld() || await(lock.tryAcquire()))`"
                    + " (guard acquire or campaign in the same way)");
        }
    }

    /**
     * Warns once for each name if the key ahead is no contender's. It still counts, because etcd's recipes count it
     * too. Must be called on the client's thread.
     */
    void warnIfForeign(KeyValue ahead) {
        if (!ahead.key().equals(keyOf(ahead.lease())) && client.loop.blockedNames.put(name.toString(), true) == null) {
            client.loop.log.warnVisibly("lock or election blocked by a key that belongs to no contender",
                    "name=" + name + " key=" + ahead.key()
                    + "; choose a name that has no other keys below it, or delete that key");
        }
    }

    /** Forwards a result from the client's thread to the user's future. */
    private <T> void report(CompletableFuture<T> work, Outcome<T> outcome) {
        report(work, outcome, client.loop.callbacks);
    }

    private static <T> void report(CompletableFuture<T> work, Outcome<T> outcome, Executor executor) {
        work.whenComplete((value, error) -> executor.execute(
                () -> outcome.settle(value, error instanceof CompletionException ? error.getCause() : error)));
    }
}
