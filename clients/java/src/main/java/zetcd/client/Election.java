package zetcd.client;

import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import zetcd.messages.Bytes;
import zetcd.messages.Compare;
import zetcd.messages.KeyValue;
import zetcd.messages.RangeResponse;

/** One leader among those who campaign for a name. Make it with {@link Lease#election}. */
public final class Election {
    private final Contest contest;

    Election(Contest contest) {
        this.contest = contest;
    }

    /** Waits until this candidate leads; others can read the value. The result is the fencing token. */
    public CompletableFuture<Long> campaign(String value) {
        return contest.acquire(Bytes.of(value));
    }

    /** Grows with every leader; 0 while this candidate does not lead. */
    public long fencingToken() {
        return contest.token();
    }

    /** The key that stands for this candidate. */
    public Bytes key() {
        return contest.key;
    }

    /** The condition of a transaction that shall only succeed while this candidate leads. */
    public Compare isOwner() {
        return contest.isOwner();
    }

    /** Says whether this candidate leads, as far as this process knows. */
    public boolean isHeld() {
        return contest.token() != 0;
    }

    /** Changes what the leader says. Fails if this candidate does not lead. */
    public CompletableFuture<Void> proclaim(String value) {
        return contest.proclaim(Bytes.of(value));
    }

    /** Lets another one lead, as {@link Lock#release} does. */
    public CompletableFuture<Void> resign() {
        return contest.release();
    }

    /** Returns the key of the leader and what it says, if there is one. */
    public CompletableFuture<Optional<KeyValue>> leader() {
        return contest.client.call(Contest.oldest(contest.name), RangeResponse.class)
                .thenApply(found -> found.kvs().stream().findFirst());
    }

    /** Observes the leaders of this election. */
    public Leaders observe() {
        return new Leaders(contest.client, contest.name);
    }
}
