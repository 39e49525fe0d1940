package zetcd.client;

import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import zetcd.messages.Bytes;
import zetcd.messages.ErrorKind;
import zetcd.messages.LeaseKeepAliveRequest;
import zetcd.messages.LeaseKeepAliveResponse;
import zetcd.messages.LeaseRevokeRequest;
import zetcd.messages.LeaseRevokeResponse;

/**
 * A lease that is kept alive until it is closed. Keys attached to the lease are deleted when it expires or is revoked.
 */
public final class Lease implements AutoCloseable {
    private static final long RETRY_NANOS = TimeUnit.MILLISECONDS.toNanos(500);

    /** The keys in use by this lease's locks. Accessed only on the client's thread. */
    final Map<Bytes, Claim> claims = new HashMap<>();
    /** The lock names for which a forgotten hold has been reported. Confined to the client's thread. */
    final Set<Bytes> warnedNames = new HashSet<>();
    /** How long one hold must keep refusing other callers before the client warns of it. */
    volatile long forgottenNanos = Duration.ofSeconds(30).toNanos();

    private final ZetcdClient client;
    private final long id;
    private final long ttl;
    private final CompletableFuture<Void> lost = new CompletableFuture<>();
    private long expiry;
    /** Whether the lease has been closed or may have expired. Once set, this flag is never cleared. */
    private boolean isOver;
    /**
     * Whether the cluster has confirmed that the lease no longer exists, which means that its keys have been deleted.
     */
    private volatile boolean isGone;
    private Future<?> timer;
    private Future<?> expiryTimer;

    Lease(ZetcdClient client, long id, long ttl, long begun) {
        this.client = client;
        this.id = id;
        this.ttl = ttl;
        this.expiry = begun + TimeUnit.SECONDS.toNanos(ttl);
        synchronized (this) {
            renewAfter(interval());
            awaitExpiry();
        }
    }

    static long seconds(Duration ttl) {
        if (ttl.compareTo(Duration.ofSeconds(1)) < 0) {
            throw new IllegalArgumentException("ttl: " + ttl + " is less than 1 s");
        }
        // Round up, so that nothing expires earlier than requested.
        return ttl.minusNanos(1).toSeconds() + 1;
    }

    /** Returns the lease id, which is used to attach keys to the lease. */
    public long id() {
        return id;
    }

    /** Returns how long the lease remains valid if this process stops renewing it. */
    public Duration ttl() {
        return Duration.ofSeconds(ttl);
    }

    /**
     * Returns whether the lease has been closed, is gone, or may have expired. If so, the caller no longer owns any
     * key, lock or leadership that depends on it.
     */
    public synchronized boolean isLost() {
        return isOver || System.nanoTime() - expiry >= 0;
    }

    boolean isGone() {
        return isGone;
    }

    /** Returns a future that completes if the lease is lost before it is closed. */
    public CompletableFuture<Void> lost() {
        return lost.copy();
    }

    /**
     * Returns a lock with the given name. Each instance is a separate contender, so two instances with the same name
     * are mutually exclusive even if they share a lease.
     */
    public Lock lock(String name) {
        return new Lock(new Contest(client, this, Bytes.of(name), false));
    }

    /**
     * Returns a candidate for the named election. Two candidates compete with each other even if they share a lease.
     */
    public Election election(String name) {
        return new Election(new Contest(client, this, Bytes.of(name), true));
    }

    Claim claim(Bytes key) {
        return claims.computeIfAbsent(key, each -> new Claim(client, this, each));
    }

    static ZetcdException expired() {
        return new ZetcdException(ErrorKind.MUTEX_SESSION_EXPIRED, 2, Retry.NEVER, "the lease has ended");
    }

    private long interval() {
        return TimeUnit.SECONDS.toNanos(ttl) / 3;
    }

    private synchronized void renewAfter(long nanos) {
        if (!isOver) {
            timer = client.loop.after(Math.min(nanos, left()), this::renew);
        }
    }

    /** Reports the expiry without the client's thread, which a callback may have blocked or ended. */
    private synchronized void awaitExpiry() {
        if (isLost()) {
            Threads.CALLBACKS.execute(this::lose);
        } else {
            expiryTimer = Threads.after(left(), this::awaitExpiry);
        }
    }

    private synchronized long left() {
        return expiry - System.nanoTime();
    }

    private void renew() {
        long begun = System.nanoTime();
        if (isLost()) {
            lose();
            return;
        }
        client.loop.ask(new LeaseKeepAliveRequest(id), LeaseKeepAliveResponse.class, Math.min(left(), interval()))
                .whenComplete((renewed, _) -> renewed(renewed, begun));
    }

    private void renewed(LeaseKeepAliveResponse renewed, long begun) {
        if (renewed == null) {
            renewAfter(RETRY_NANOS);
        } else if (renewed.ttl() <= 0) {
            isGone = true;
            lose();
        } else if (extend(begun + TimeUnit.SECONDS.toNanos(renewed.ttl()))) {
            renewAfter(interval());
        } else {
            lose();
        }
    }

    /** Extends the expiry time and returns true, unless the lease is already considered lost. */
    private synchronized boolean extend(long until) {
        boolean isAlive = !isLost();
        expiry = isAlive ? until : expiry;
        return isAlive;
    }

    private void lose() {
        if (end()) {
            try {
                client.loop.log.warn("lease lost", "lease=" + Long.toHexString(id));
            } finally {
                client.loop.callbacks.execute(() -> lost.complete(null));
            }
        }
    }

    /** Stops renewing the lease and fails any pending lock attempts. Returns false if this has already been done. */
    private boolean end() {
        synchronized (this) {
            if (isOver) {
                return false;
            }
            isOver = true;
            timer.cancel(false);
            if (expiryTimer != null) {
                expiryTimer.cancel(false);
            }
        }
        client.loop.run(() -> List.copyOf(claims.values()).forEach(each -> each.fail(expired())));
        return true;
    }

    /** Revokes the lease and deletes its keys. If no member responds, the lease is left to expire. */
    @Override
    public void close() {
        if (end()) {
            client.ask(new LeaseRevokeRequest(id), LeaseRevokeResponse.class).handle(this::revoked).join();
        }
    }

    private Void revoked(LeaseRevokeResponse response, Throwable error) {
        if (error == null || error instanceof ZetcdException known && known.kind() == ErrorKind.LEASE_NOT_FOUND) {
            isGone = true;
        }
        return null;
    }
}
