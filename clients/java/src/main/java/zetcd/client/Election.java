package zetcd.client;

import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import zetcd.messages.Bytes;
import zetcd.messages.ErrorKind;
import zetcd.messages.KeyValue;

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

    /** Changes what the leader says. Fails if this candidate does not lead. */
    public CompletableFuture<Void> proclaim(String value) {
        long token = contest.token();
        // No key has the revision -1.
        return contest.write(token == 0 ? -1 : token, Bytes.of(value)).thenCompose(isDone -> isDone
                ? CompletableFuture.completedFuture(null)
                : CompletableFuture.failedFuture(
                        new ZetcdException(ErrorKind.ELECTION_NOT_LEADER, 2, Retry.NEVER, "")));
    }

    /** Lets another one lead. */
    public CompletableFuture<Void> resign() {
        return contest.release();
    }

    /** Returns the key of the leader and what it says, if there is one. */
    public CompletableFuture<Optional<KeyValue>> leader() {
        return contest.owner().thenApply(Optional::ofNullable);
    }
}
