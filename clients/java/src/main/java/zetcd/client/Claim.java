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
 * Ensures that only one attempt at a time uses a lock key, and deletes the key afterward. See "Locks and elections"
 * in the protocol.
 * Confined to the client's thread.
 *
 * <p>A request that received no response may still be executed later. For this reason, deleting the key is always
 * conditional on its create revision, and the next attempt does not start until the delete request has received a
 * response.
 */
final class Claim {
    private static final long RETRY_NANOS = TimeUnit.MILLISECONDS.toNanos(500);
    /** How often to check for the key while a delayed request could still create it. */
    private static final long CHECK_NANOS = TimeUnit.SECONDS.toNanos(2);

    private final ZetcdClient client;
    private final Lease lease;
    private final Bytes key;
    private final Deque<Attempt> waiting = new ArrayDeque<>();
    /** The attempt that is currently using the key, or null. */
    private Attempt current;
    /** The future for the cleanup in progress, or null if there is none. */
    private CompletableFuture<Void> cleanUp;
    /** The error of a delete request in this cleanup that may have been executed, or null. */
    private Throwable unknown;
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

    /**
     * Starts the next attempt if the key is free, and completes any attempts that do not need to wait for the current
     * one.
     */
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

    /** Makes a waiting attempt the next one to use the key. */
    void moveToFront(Attempt attempt) {
        waiting.remove(attempt);
        waiting.addFirst(attempt);
    }

    /** Removes an attempt that is known not to have written anything. */
    void remove(Attempt attempt) {
        waiting.remove(attempt);
        current = current == attempt ? null : current;
        advance();
    }

    /** Fails all waiting attempts, whether they are queued locally or in the cluster. */
    void fail(ZetcdException error) {
        List<Attempt> failed = List.copyOf(waiting);
        waiting.clear();
        failed.forEach(each -> each.fail(error));
        if (current != null) {
            current.fail(error);
        }
    }

    /**
     * Ends the current attempt and deletes its key.
     *
     * @param revision the key's create revision, or 0 if unknown
     * @param mayComeLate whether a request to create the key received no response
     */
    CompletableFuture<Void> cleanUp(long revision, boolean mayComeLate) {
        CompletableFuture<Void> done = new CompletableFuture<>();
        current = null;
        cleanUp = done;
        unknown = null;
        done.whenComplete((_, error) -> {
            cleanUp = null;
            // The cleanup waited for any pending fence, so we now know whether the write was fenced.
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

    /**
     * Deletes the key, first looking up its create revision if necessary. Retries reuse that revision, because once a
     * delete request has been sent, the cleanup must wait for a response to it.
     */
    private void delete(long revision) {
        if (lease.isGone()) {
            cleanUp.complete(null);
        } else if (revision == 0) {
            client.ask(Requests.get(key), RangeResponse.class).whenComplete(this::found);
        } else {
            TxnRequest request = new TxnRequest(
                    List.of(Condition.createRevision(key).is(revision)), List.of(Requests.delete(key)), List.of());
            client.ask(request, TxnResponse.class).whenComplete((_, error) -> ended(revision, error));
        }
    }

    private void found(RangeResponse own, Throwable error) {
        if (error == null && !own.kvs().isEmpty()) {
            delete(own.kvs().getFirst().createRevision());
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
        unknown = error instanceof UnknownOutcomeException ? error : unknown;
        if (lease.isLost() || client.loop.isClosed()) {
            cleanUp.completeExceptionally(unknown == null ? error : unknown);
        } else {
            client.loop.after(RETRY_NANOS, () -> delete(revision));
        }
    }
}
