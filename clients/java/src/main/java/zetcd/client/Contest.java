package zetcd.client;

import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import zetcd.messages.Bytes;
import zetcd.messages.KeyValue;
import zetcd.messages.RangeRequest;
import zetcd.messages.RangeResponse;
import zetcd.messages.SortOrder;
import zetcd.messages.SortTarget;
import zetcd.messages.TxnResponse;
import zetcd.messages.WatchFilter;

/**
 * What lock and election have in common; it is as in etcd. Each contender for a name writes the key
 * {@code name/<lease in hexadecimal>} with its lease, and the oldest key owns the name. Each waits for the
 * key before its own only, so that a release wakes one and not all.
 */
final class Contest {
    private static final int ATTEMPTS = 3;

    /** A key in the queue. */
    private record Place(long revision, boolean isFirst) {}

    private final ZetcdClient client;
    private final Lease lease;
    private final Bytes prefix;
    private final Bytes key;
    /** Completes when the last attempt has its place or has left the queue: all attempts share one key. */
    private CompletableFuture<Void> last = CompletableFuture.completedFuture(null);
    /** The fencing token; 0 = the name is not owned. It is set before the caller hears of it. */
    private volatile long token;

    Contest(ZetcdClient client, Lease lease, Bytes name) {
        this.client = client;
        this.lease = lease;
        this.prefix = name.plus(Bytes.of("/"));
        this.key = prefix.plus(Bytes.of(Long.toHexString(lease.id())));
    }

    Bytes key() {
        return key;
    }

    /** Returns the fencing token; 0 if the name is not owned, or the lease is lost. */
    long token() {
        return lease.isLost() ? 0 : token;
    }

    /** Waits for the name; returns the create revision of the key. Cancelling leaves the queue. */
    CompletableFuture<Long> acquire(Bytes value) {
        CompletableFuture<Long> owned = new CompletableFuture<>();
        lease.guard(owned);
        CompletableFuture<Void> over = new CompletableFuture<>();
        turnUntil(over).thenCompose(done -> enqueue(value))
                .thenCompose(place -> place.isFirst
                        ? CompletableFuture.completedFuture(place.revision)
                        : waitForTurn(place.revision, owned).thenCompose(done -> check(place.revision)))
                .whenComplete((revision, error) -> {
                    token = error == null ? revision : 0;
                    boolean isTaken = error == null && owned.complete(revision);
                    if (isTaken) {
                        over.complete(null);
                    } else {
                        token = 0;
                        // Without an error it was done already: somebody gave up.
                        owned.completeExceptionally(error == null ? new CancellationException() : cause(error));
                        leave().whenComplete((done, failure) -> over.complete(null));
                    }
                });
        return owned;
    }

    /** Returns the end of the attempt before this one. The next one waits for {@code over}. */
    private synchronized CompletableFuture<Void> turnUntil(CompletableFuture<Void> over) {
        CompletableFuture<Void> earlier = last;
        last = over;
        return earlier;
    }

    /** Takes the name if nobody else has it, and says whether. */
    CompletableFuture<Boolean> tryAcquire() {
        CompletableFuture<Void> over = new CompletableFuture<>();
        return turnUntil(over)
                .thenCompose(done -> enqueue(Bytes.EMPTY))
                .exceptionallyCompose(error -> cause(error) instanceof UnknownOutcomeException
                        ? leave().exceptionally(later -> null).thenCompose(done -> CompletableFuture.failedFuture(error))
                        : CompletableFuture.failedFuture(error))
                .thenCompose(place -> {
                    token = place.isFirst ? place.revision : 0;
                    return place.isFirst ? CompletableFuture.completedFuture(true) : leave().thenApply(done -> false);
                })
                .whenComplete((isTaken, error) -> over.complete(null))
                .copy(); // Cancelling must not skip the step above.
    }

    /** Gives the name up; does nothing if it is not owned. */
    CompletableFuture<Void> release() {
        long held = token;
        token = 0;
        if (held == 0) {
            return CompletableFuture.completedFuture(null);
        }
        // A new attempt must not find the key that is about to be deleted.
        CompletableFuture<Void> over = new CompletableFuture<>();
        CompletableFuture<Void> earlier = turnUntil(over);
        return transact(client.transaction()
                        .when(Condition.createRevision(key).is(held))
                        .then(Requests.delete(key)))
                .whenComplete((done, error) -> earlier.thenRun(() -> over.complete(null)))
                .thenApply(done -> null);
    }

    /** Changes the value; returns false if the name is somebody else's. */
    CompletableFuture<Boolean> write(long revision, Bytes value) {
        return transact(client.transaction()
                        .when(Condition.createRevision(key).is(revision))
                        .then(Requests.put(key, value).withLease(lease.id())))
                .thenApply(TxnResponse::succeeded);
    }

    /** Returns the key that owns the name, or null. */
    CompletableFuture<KeyValue> owner() {
        return client.call(oldest(), RangeResponse.class).thenApply(Contest::first);
    }

    private static KeyValue first(RangeResponse found) {
        return found.kvs().isEmpty() ? null : found.kvs().get(0);
    }

    private RangeRequest oldest() {
        return Requests.getPrefix(prefix)
                .withLimit(1)
                .withSortOrder(SortOrder.ASCEND)
                .withSortTarget(SortTarget.CREATE);
    }

    private CompletableFuture<Void> leave() {
        token = 0;
        return transact(client.transaction().then(Requests.delete(key))).thenApply(done -> null);
    }

    private CompletableFuture<Place> enqueue(Bytes value) {
        Transaction create = client.transaction()
                .when(Condition.createRevision(key).is(0))
                .then(Requests.put(key, value).withLease(lease.id()), oldest())
                .otherwise(Requests.get(key), oldest());
        return transact(create).thenCompose(answer -> {
            long first = first((RangeResponse) answer.responses().get(1)).createRevision();
            if (answer.succeeded()) {
                long revision = answer.header().revision();
                return CompletableFuture.completedFuture(new Place(revision, first == revision));
            }
            KeyValue own = first((RangeResponse) answer.responses().get(0));
            Place place = new Place(own.createRevision(), first == own.createRevision());
            return own.value().equals(value)
                    ? CompletableFuture.completedFuture(place)
                    : write(place.revision, value).thenApply(done -> place);
        });
    }

    /** Completes when no older key is left: waits for the youngest of them, again and again. */
    private CompletableFuture<Void> waitForTurn(long revision, CompletableFuture<?> owned) {
        if (owned.isDone()) {
            return CompletableFuture.failedFuture(new CancellationException());
        }
        RangeRequest before = oldest().withSortOrder(SortOrder.DESCEND).withMaxCreateRevision(revision - 1);
        return client.call(before, RangeResponse.class).thenCompose(found -> found.kvs().isEmpty()
                ? CompletableFuture.completedFuture(null)
                : waitForDeletion(first(found).key(), found.header().revision(), owned)
                        .exceptionallyCompose(error -> cause(error) instanceof WatchCompactedException
                                ? CompletableFuture.completedFuture(null)
                                : CompletableFuture.failedFuture(error))
                        .thenCompose(done -> waitForTurn(revision, owned)));
    }

    private CompletableFuture<Void> waitForDeletion(Bytes other, long revision, CompletableFuture<?> owned) {
        return client.watch(Requests.watch(other)
                        .withStartRevision(revision + 1)
                        .withFilters(List.of(WatchFilter.NOPUT)))
                .thenCompose(watch -> {
                    // Who does not want the name any more does not wait for it.
                    owned.whenComplete((value, error) -> watch.close());
                    return firstEvent(watch, owned).whenComplete((done, error) -> watch.close());
                });
    }

    private static CompletableFuture<Void> firstEvent(Watch watch, CompletableFuture<?> owned) {
        return watch.ready().thenCompose(ready -> {
            WatchUpdate update = watch.poll();
            if (update != null && !update.events().isEmpty()) {
                return CompletableFuture.completedFuture(null);
            }
            return owned.isDone()
                    ? CompletableFuture.failedFuture(new CancellationException())
                    : firstEvent(watch, owned);
        });
    }

    /** Makes sure that the own key is still there. */
    private CompletableFuture<Long> check(long revision) {
        return client.get(key).thenCompose(found -> found.kvs().isEmpty() || first(found).createRevision() != revision
                ? CompletableFuture.failedFuture(Lease.expired())
                : CompletableFuture.completedFuture(revision));
    }

    /**
     * Does a transaction, again if its outcome is unknown. Each of them tests what it is about to change,
     * so doing it twice is doing it once: the one exception to the rule that a change is never repeated.
     */
    private static CompletableFuture<TxnResponse> transact(Transaction transaction) {
        return transact(transaction, ATTEMPTS);
    }

    private static CompletableFuture<TxnResponse> transact(Transaction transaction, int attempts) {
        return transaction.commit().exceptionallyCompose(error ->
                cause(error) instanceof UnknownOutcomeException && attempts > 1
                        ? transact(transaction, attempts - 1)
                                // Whatever a later attempt fails with, this one may have happened.
                                .exceptionallyCompose(later -> CompletableFuture.failedFuture(error))
                        : CompletableFuture.failedFuture(error));
    }

    private static Throwable cause(Throwable error) {
        return error instanceof CompletionException && error.getCause() != null ? error.getCause() : error;
    }
}
