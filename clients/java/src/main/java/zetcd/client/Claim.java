package zetcd.client;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import zetcd.messages.Bytes;
import zetcd.messages.RangeResponse;
import zetcd.messages.TxnRequest;
import zetcd.messages.TxnResponse;

/**
 * Lets one attempt at a time use the key of a lock, and deletes the key afterwards (protocol, 15.5).
 * It belongs to the client's thread.
 *
 * <p>Any request without an answer may be executed later. So the key is only deleted on the condition of its
 * create revision, and the next attempt begins when such a deletion has been answered.
 */
final class Claim {
    private static final long RETRY_NANOS = TimeUnit.MILLISECONDS.toNanos(500);
    /** How often the key is checked if a late request may still create it. */
    private static final long CHECK_NANOS = TimeUnit.SECONDS.toNanos(2);

    private final ZetcdClient client;
    private final Lease lease;
    private final Bytes key;
    private final Deque<Attempt> waiting = new ArrayDeque<>();
    /** Uses the key now, or null. */
    private Attempt current;
    /** Of the clean-up that runs, or null. */
    private CompletableFuture<Void> cleanUp;
    private boolean isChecked;

    Claim(ZetcdClient client, Lease lease, Bytes key) {
        this.client = client;
        this.lease = lease;
        this.key = key;
    }

    void add(Attempt attempt) {
        waiting.add(attempt);
        advance();
    }

    /** Begins the next attempt if the key is free, and answers those that need not wait for the current one. */
    void advance() {
        if (current == null && cleanUp == null && !waiting.isEmpty()) {
            current = waiting.remove();
            current.begin();
        }
        if (current != null) {
            waiting.removeIf(each -> each.endsBehind(current));
        } else if (cleanUp == null && !isChecked) {
            lease.claims.remove(key, this);
        }
    }

    /** Ends an attempt that has certainly written nothing. */
    void remove(Attempt attempt) {
        waiting.remove(attempt);
        current = current == attempt ? null : current;
        advance();
    }

    /** Fails every attempt that waits, here or in the cluster. */
    void fail(ZetcdException error) {
        List<Attempt> failed = List.copyOf(waiting);
        waiting.clear();
        failed.forEach(each -> each.fail(error));
        if (current != null) {
            current.fail(error);
        }
    }

    /**
     * Ends the current attempt, and deletes its key.
     *
     * @param revision that created the key; 0 = it is not known
     * @param mayComeLate a request that creates the key has had no answer
     */
    CompletableFuture<Void> cleanUp(long revision, boolean mayComeLate) {
        CompletableFuture<Void> done = new CompletableFuture<>();
        current = null;
        cleanUp = done;
        done.whenComplete((nothing, error) -> {
            cleanUp = null;
            // The clean-up has waited for the fence, so it is known by now whether there was one.
            if (error == null && mayComeLate && !isChecked && client.loop.hasUnfencedWrite()) {
                isChecked = true;
                client.loop.after(CHECK_NANOS, this::checkForLateKey);
            }
            advance();
        });
        delete(revision);
        return done;
    }

    private void checkForLateKey() {
        if (lease.isLost() || client.loop.isClosed()) {
            return;
        }
        if (current == null && cleanUp == null) {
            cleanUp(0, false);
        }
        client.loop.after(CHECK_NANOS, this::checkForLateKey);
    }

    /** Keeps a revision that it finds: once a deletion was sent, only its answer ends the clean-up. */
    private void delete(long revision) {
        if (lease.isGone()) {
            cleanUp.complete(null);
        } else if (revision == 0) {
            client.ask(Requests.get(key), RangeResponse.class).whenComplete(this::found);
        } else {
            TxnRequest request = new TxnRequest(
                    List.of(Condition.createRevision(key).is(revision)), List.of(Requests.delete(key)), List.of());
            client.ask(request, TxnResponse.class).whenComplete((response, error) -> ended(revision, error));
        }
    }

    private void found(RangeResponse own, Throwable error) {
        if (error == null && !own.kvs().isEmpty()) {
            delete(own.kvs().get(0).createRevision());
        } else {
            ended(0, error);
        }
    }

    private void ended(long revision, Throwable error) {
        if (error == null || lease.isGone()) {
            cleanUp.complete(null);
            return;
        }
        client.loop.log.warn("lock clean-up failed", "key=" + key + " error=" + error.getMessage());
        if (lease.isLost() || client.loop.isClosed()) {
            cleanUp.completeExceptionally(error);
        } else {
            client.loop.after(RETRY_NANOS, () -> delete(revision));
        }
    }
}
