package zetcd.client;

import java.util.concurrent.CompletableFuture;
import zetcd.messages.Bytes;
import zetcd.messages.Compare;

/** A lock with a name in the cluster. Make it with {@link Lease#lock}. */
public final class Lock implements AutoCloseable {
    private final Contest contest;

    Lock(Contest contest) {
        this.contest = contest;
    }

    /**
     * Waits for the lock. The result is the fencing token: it grows with every owner, so that whatever the
     * lock protects can refuse one that was overtaken. Cancel the future to give up, or use
     * {@link CompletableFuture#orTimeout}.
     */
    public CompletableFuture<Long> acquire() {
        return contest.acquire(Bytes.EMPTY);
    }

    /** Takes the lock if it is free, and says whether. */
    public CompletableFuture<Boolean> tryAcquire() {
        return contest.tryAcquire();
    }

    /** The token of {@link #acquire}; 0 while the lock is not held. */
    public long fencingToken() {
        return contest.token();
    }

    /** The key that stands for this contender. */
    public Bytes key() {
        return contest.key;
    }

    /** The condition of a transaction that shall only succeed while this lock is held. */
    public Compare isOwner() {
        return contest.isOwner();
    }

    /** Says whether it is held, as far as this process knows. */
    public boolean isHeld() {
        return contest.token() != 0;
    }

    /**
     * Lets the next one have it. If the future fails, the client keeps trying while the lease lives, and another
     * call waits for the same release.
     */
    public CompletableFuture<Void> release() {
        return contest.release();
    }

    /**
     * Releases the lock and waits until that is done.
     *
     * @throws ZetcdException it is not released yet; the client keeps trying while the lease lives
     */
    @Override
    public void close() {
        ZetcdClient.join(release());
    }
}
