package zetcd.client;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import zetcd.messages.Bytes;
import zetcd.messages.KeyValue;
import zetcd.messages.RangeRequest;
import zetcd.messages.RangeResponse;
import zetcd.messages.SortOrder;
import zetcd.messages.TxnRequest;
import zetcd.messages.TxnResponse;
import zetcd.messages.WatchCreateRequest;
import zetcd.messages.WatchFilter;

/**
 * A single attempt to acquire a lock or win an election, from creating the key to cleaning it up. Confined to the
 * client's thread.
 *
 * <p>Each attempt waits only for the key immediately ahead of its own, so a release wakes just one contender.
 */
final class Attempt {
    /** How often a waiting attempt counts as refused by a holder on the same lease. */
    private static final long CHECK_NANOS = TimeUnit.SECONDS.toNanos(1);

    /**
     * Completes on the client's thread with the fencing token, or with 0 if a non-blocking attempt finds that the lock
     * is taken.
     */
    final CompletableFuture<Long> result = new CompletableFuture<>();
    /** Whether this attempt has acquired ownership and has not started to release it. */
    volatile boolean isHeld;
    /** The key's create revision, or 0 if unknown. */
    volatile long revision;
    /** The thread that is running the callbacks of the application's future, or null. It acts for the caller. */
    volatile Thread continuation;

    private final Contest contest;
    private final ZetcdClient client;
    private final Bytes value;
    private final boolean waits;
    /** The application thread that started this attempt. */
    private final Thread caller;
    private Claim claim;
    /** The most recent holder on the same lease that this attempt found ahead of it, or null. */
    private Attempt ahead;
    /** The time at which this hold first refused another attempt, or null. */
    private Long refusingSince;
    /** The operation that this attempt is currently waiting for. */
    private Future<?> step = CompletableFuture.completedFuture(null);
    private Watch watch;
    /** The request that creates the key, or null if the attempt has not started. */
    private Repetition creation;
    /** Completes when the key has been cleaned up. Null until the attempt gives up the key. */
    private CompletableFuture<Void> cleanUp;

    Attempt(Contest contest, Bytes value, boolean waits) {
        this.contest = contest;
        this.client = contest.client;
        this.value = value;
        this.waits = waits;
        Attempt owner = contest.owner;
        Thread thread = Thread.currentThread();
        this.caller = owner != null && owner.continuation == thread ? owner.caller : thread;
    }

    /**
     * Queues this attempt behind the other attempts on the same lease. A non-blocking attempt waits no longer than the
     * call timeout.
     */
    void start() {
        if (contest.lease.isLost()) {
            result.completeExceptionally(Lease.expired());
            return;
        }
        if (!waits) {
            step = client.loop.after(client.timeoutNanos(), () -> {
                if (creation == null) {
                    fail(ZetcdException.timedOut(
                            ahead == null ? "an earlier key is not deleted yet" : "the key is not confirmed yet"));
                }
            });
        }
        claim = contest.lease.claim(contest.key);
        claim.add(this);
    }

    /**
     * If this attempt does not need to wait for the one that is currently using the key, completes it and returns true.
     */
    boolean endsBehind(Attempt current) {
        boolean isOwner = current.contest == contest && current.isHeld && current.caller == caller;
        if (current.isHeld && ahead != current) {
            ahead = current;
            if (isOwner) {
                // The check changes the queue over which the claim is iterating, so it must not run here.
                client.loop.after(0, () -> check(current));
            } else {
                recordRefusal(current);
            }
        }
        if (isOwner || waits) {
            return false;
        }
        step.cancel(false);
        cleanUp = CompletableFuture.completedFuture(null);
        result.complete(0L);
        return true;
    }

    private boolean isBehind(Attempt holder) {
        return cleanUp == null && holder.cleanUp == null;
    }

    /** Warns if one hold has been refusing other attempts for so long that it seems forgotten. */
    private void recordRefusal(Attempt holder) {
        if (!isBehind(holder)) {
            return;
        }
        if (holder.refusingSince == null) {
            holder.refusingSince = System.nanoTime();
        } else if (System.nanoTime() - holder.refusingSince > contest.lease.forgottenNanos) {
            contest.warnOfKeptHold();
            return;
        }
        if (waits) {
            client.loop.after(CHECK_NANOS, () -> recordRefusal(holder));
        }
    }

    /**
     * Asks the cluster for the key of this caller's earlier hold. Another caller never displaces a holder, even if the
     * key is gone, because the holder's release would then end the new hold.
     */
    private void check(Attempt holder) {
        if (!isBehind(holder)) {
            return;
        }
        // A leader that campaigns again also updates its value.
        CompletableFuture<Boolean> exists = contest.isElection
                ? holder.say(value).thenApply(TxnResponse::succeeded)
                : client.ask(Requests.get(contest.key), RangeResponse.class).thenApply(holder::isOwnKey);
        exists.whenComplete((found, error) -> client.loop.run(() -> checked(holder, found, error)));
    }

    private void checked(Attempt holder, Boolean exists, Throwable error) {
        if (!isBehind(holder)) {
            return;
        }
        if (error == null && !exists) {
            claim.moveToFront(this);
            holder.leave();
        } else if (error != null || contest.lease.isLost()) {
            fail(error == null ? Lease.expired() : error);
        } else if (holder.isHeld) {
            leave();
            result.complete(holder.revision);
        }
    }

    /** Creates the key, or reads it if a delayed request has already created it. */
    void begin() {
        step.cancel(false);
        TxnRequest create = new TxnRequest(
                List.of(Condition.createRevision(contest.key).is(0)),
                List.of(contest.put(value), Contest.oldest(contest.name)),
                List.of(Requests.get(contest.key), Contest.oldest(contest.name)));
        creation = new Repetition(client, create);
        then(creation.result, this::enqueued);
    }

    private void enqueued(TxnResponse answer) {
        KeyValue own = answer.succeeded() ? null : first(answer, 0);
        revision = own == null ? answer.header().revision() : own.createRevision();
        KeyValue oldest = first(answer, 1);
        contest.warnIfForeign(oldest);
        boolean isFirst = oldest.createRevision() == revision;
        Runnable next = isFirst ? this::own : waits ? this::waitForTurn : this::giveWay;
        if (own == null || own.value().equals(value)) {
            next.run();
        } else {
            then(say(value), written -> {
                if (!written.succeeded()) {
                    throw Lease.expired();
                }
                next.run();
            });
        }
    }

    private CompletableFuture<TxnResponse> say(Bytes news) {
        return contest.write(Condition.createRevision(contest.key).is(revision), news);
    }

    private static KeyValue first(TxnResponse answer, int position) {
        if (position < answer.responses().size()
                && answer.responses().get(position) instanceof RangeResponse found
                && !found.kvs().isEmpty()) {
            return found.kvs().getFirst();
        }
        throw new UnknownOutcomeException("the member answers a transaction with something else");
    }

    /** Waits for the immediately preceding key to be deleted, and repeats until no older keys remain. */
    private void waitForTurn() {
        RangeRequest before =
                Contest.oldest(contest.name).withSortOrder(SortOrder.DESCEND).withMaxCreateRevision(revision - 1);
        then(client.ask(before, RangeResponse.class), found -> {
            if (found.kvs().isEmpty()) {
                then(client.ask(Requests.get(contest.key), RangeResponse.class), this::checkOwnKey);
                return;
            }
            contest.warnIfForeign(found.kvs().getFirst());
            WatchCreateRequest deletion = Requests.watch(found.kvs().getFirst().key())
                    .withStartRevision(found.header().revision() + 1)
                    .withFilters(List.of(WatchFilter.NOPUT));
            watch = client.loop.watch(deletion, client.timeoutNanos(), client.loop::run);
            then(watch.opened, _ -> waitForDeletion());
        });
    }

    private void waitForDeletion() {
        then(watch.ready(), _ -> {
            if (isDeletionPossible()) {
                watch.close();
                waitForTurn();
            } else {
                waitForDeletion();
            }
        });
    }

    private boolean isDeletionPossible() {
        try {
            WatchUpdate update = watch.poll();
            return update != null && !update.events().isEmpty();
        } catch (WatchCompactedException _) {
            return true;
        }
    }

    private boolean isOwnKey(RangeResponse found) {
        return !found.kvs().isEmpty() && found.kvs().getFirst().createRevision() == revision;
    }

    private void checkOwnKey(RangeResponse own) {
        if (!isOwnKey(own)) {
            throw Lease.expired();
        }
        own();
    }

    private void own() {
        if (contest.lease.isLost()) {
            throw Lease.expired();
        }
        isHeld = true;
        contest.owner = this;
        result.complete(revision);
        claim.advance();
    }

    private void giveWay() {
        release().whenComplete((_, error) -> settle(0, error));
    }

    private void settle(long token, Throwable error) {
        if (error == null) {
            result.complete(token);
        } else {
            result.completeExceptionally(error);
        }
    }

    /** Runs the next step when the future completes, unless the attempt has ended by then. */
    private <T> void then(CompletableFuture<T> future, Consumer<T> next) {
        step = future;
        future.whenComplete((found, error) -> client.loop.run(() -> {
            if (cleanUp != null) {
                return;
            }
            if (error != null) {
                fail(error);
                return;
            }
            try {
                next.accept(found);
            } catch (ZetcdException failure) {
                fail(failure);
            }
        }));
    }

    /** Fails the attempt if it has not acquired ownership yet. */
    void fail(Throwable error) {
        if (!result.isDone()) {
            leave();
            result.completeExceptionally(error);
        }
    }

    /** Releases the key, and waits up to the call timeout for it to be deleted. */
    CompletableFuture<Void> release() {
        CompletableFuture<Void> released = new CompletableFuture<>();
        Future<?> timer = client.loop.after(client.timeoutNanos(), () -> released.completeExceptionally(
                new UnknownOutcomeException("no answer before the deadline; the key is deleted in the background")));
        leave().whenComplete((_, error) -> {
            timer.cancel(false);
            if (error == null || contest.lease.isGone()) {
                released.complete(null);
            } else {
                released.completeExceptionally(error);
            }
        });
        return released;
    }

    /** Leaves the queue or gives up ownership. Returns a future that completes when the cleanup has finished. */
    CompletableFuture<Void> leave() {
        isHeld = false;
        if (cleanUp != null) {
            return cleanUp;
        }
        step.cancel(false);
        if (watch != null) {
            watch.close();
        }
        cleanUp = CompletableFuture.completedFuture(null);
        if (creation != null && creation.mayHaveHappened()) {
            cleanUp = claim.cleanUp(revision, creation.mayComeLate());
        } else if (claim != null) {
            claim.remove(this);
        }
        return cleanUp;
    }
}
