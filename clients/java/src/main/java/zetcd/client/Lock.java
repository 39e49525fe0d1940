package zetcd.client;

import java.util.concurrent.CompletableFuture;
import zetcd.messages.Bytes;
import zetcd.messages.Compare;

/**
 * A named distributed lock. Use {@link Lease#lock} to create an instance.
 *
 * <p>The holder is the thread that asked for the lock. If it asks again, it gets the same token if the cluster still
 * has its key, and competes again otherwise. Other threads wait. Acquisitions are not counted, and any thread can
 * release the lock. A task that gives up its thread while it holds the lock, such as a chain of futures, needs an
 * instance of its own.
 */
public final class Lock implements AutoCloseable {
    private final Contest contest;

    Lock(Contest contest) {
        this.contest = contest;
    }

    /**
     * Waits to acquire the lock, and completes with the fencing token. The token increases with each new owner, so
     * the protected resource can reject requests from a previous owner. To stop waiting, cancel the future or use
     * {@link CompletableFuture#orTimeout}.
     */
    public CompletableFuture<Long> acquire() {
        return contest.acquire(Bytes.EMPTY);
    }

    /** Acquires the lock if it is free. The result indicates whether the lock was acquired. */
    public CompletableFuture<Boolean> tryAcquire() {
        return contest.tryAcquire();
    }

    /** Returns the fencing token from {@link #acquire}, or 0 if the lock is not held. */
    public long fencingToken() {
        return contest.token();
    }

    /** Returns the key that represents this contender. */
    public Bytes key() {
        return contest.key;
    }

    /** Returns a transaction condition that is true only while this lock is held. */
    public Compare isOwner() {
        return contest.isOwner();
    }

    /** Returns whether the lock is held, as far as this process knows. */
    public boolean isHeld() {
        return contest.token() != 0;
    }

    /**
     * Releases the lock to the next contender. If the future fails, the client keeps retrying for as long as the
     * lease is alive. Calling this method again waits for the release that is already in progress.
     */
    public CompletableFuture<Void> release() {
        return contest.release();
    }

    /**
     * Releases the lock and blocks until the release has completed.
     *
     * @throws ZetcdException if the lock has not been released yet; the client keeps retrying for as long as the
     * lease is alive
     */
    @Override
    public void close() {
        ZetcdClient.join(release());
    }
}
