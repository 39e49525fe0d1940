package zetcd.client;

import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import zetcd.messages.Bytes;
import zetcd.messages.Compare;
import zetcd.messages.KeyValue;
import zetcd.messages.RangeResponse;

/**
 * Elects one leader among the candidates that campaign under the same name. Use {@link Lease#election} to create an
 * instance. Threads that share an instance compete with each other, as they do for a {@link Lock}.
 */
public final class Election {
    private final Contest contest;

    Election(Contest contest) {
        this.contest = contest;
    }

    /**
     * Waits until this candidate is elected, and completes with the fencing token. Other clients can read the given
     * value.
     */
    public CompletableFuture<Long> campaign(String value) {
        return contest.acquire(Bytes.of(value));
    }

    /** Returns the fencing token, which increases with each new leader, or 0 if this candidate is not the leader. */
    public long fencingToken() {
        return contest.token();
    }

    /** Returns the key that represents this candidate. */
    public Bytes key() {
        return contest.key;
    }

    /** Returns a transaction condition that is true only while this candidate is the leader. */
    public Compare isOwner() {
        return contest.isOwner();
    }

    /** Returns whether this candidate is the leader, as far as this process knows. */
    public boolean isHeld() {
        return contest.token() != 0;
    }

    /** Updates the leader's value. Fails if this candidate is not the leader. */
    public CompletableFuture<Void> proclaim(String value) {
        return contest.proclaim(Bytes.of(value));
    }

    /** Gives up leadership so that another candidate can be elected. Behaves like {@link Lock#release}. */
    public CompletableFuture<Void> resign() {
        return contest.release();
    }

    /** Returns the current leader's key and value, if there is a leader. */
    public CompletableFuture<Optional<KeyValue>> leader() {
        return contest.client.call(Contest.oldest(contest.name), RangeResponse.class)
                .thenApply(found -> found.kvs().stream().findFirst());
    }

    /** Observes leadership changes in this election. */
    public Leaders observe() {
        return new Leaders(contest.client, contest.name);
    }
}
