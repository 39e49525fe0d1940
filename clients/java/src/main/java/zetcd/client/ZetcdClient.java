package zetcd.client;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import zetcd.messages.Bytes;
import zetcd.messages.DeleteRangeResponse;
import zetcd.messages.LeaseGrantRequest;
import zetcd.messages.LeaseGrantResponse;
import zetcd.messages.PutResponse;
import zetcd.messages.PutTTLRequest;
import zetcd.messages.PutTTLResponse;
import zetcd.messages.RangeResponse;
import zetcd.messages.Request;
import zetcd.messages.Response;
import zetcd.messages.WatchCreateRequest;

/**
 * A thread-safe client for a zetcd cluster.
 *
 * <p>The client connects on first use, and switches to another member if the current one fails. Reads are retried
 * until they time out. A write is never resent unless the member reports that it was not executed. If the response
 * to a write is lost, the call fails with {@link UnknownOutcomeException}.
 *
 * When a call fails, its future completes exceptionally with a {@link ZetcdException}. {@link #await} waits for a
 * future and throws that exception without wrapping it.
 */
public final class ZetcdClient implements AutoCloseable {
    final Loop loop;

    private final Duration timeout;

    private ZetcdClient(Loop loop, Duration timeout) {
        this.loop = loop;
        this.timeout = timeout;
    }

    /** Creates a client with the given options. */
    public ZetcdClient(ClientOptions options) {
        this(new Loop(options), options.timeout());
    }

    /** Creates a client for the given member endpoints, each in the form {@code tcp://host:port}. */
    public ZetcdClient(String... endpoints) {
        this(new ClientOptions(endpoints));
    }

    /**
     * Returns a view of this client with a different call timeout. The two share a connection, and closing either one
     * closes both.
     */
    public ZetcdClient withTimeout(Duration timeout) {
        return new ZetcdClient(loop, ClientOptions.check("timeout", timeout));
    }

    /**
     * Returns whether writes with an unknown outcome are fenced. A fenced write is either applied before this
     * client's next read or write, or never applied at all. Returns false before the client's first request, and
     * while the cluster offers no fences.
     */
    public boolean hasFence() {
        return loop.hasFence();
    }

    /**
     * Waits for a future returned by this client. If the thread is interrupted, the future is canceled and the
     * thread's interrupt status is preserved.
     *
     * @throws ZetcdException if the call fails; an interrupt results in an {@link UnknownOutcomeException}
     */
    public static <T> T await(CompletableFuture<T> future) {
        try {
            return future.get();
        } catch (ExecutionException _) {
            return join(future);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            if (!future.cancel(true)) {
                return join(future);
            }
            UnknownOutcomeException error = new UnknownOutcomeException("the thread was interrupted");
            error.initCause(interrupted);
            throw error;
        }
    }

    /** Waits for a future, even if the thread is interrupted. */
    static <T> T join(CompletableFuture<T> future) {
        try {
            return future.join();
        } catch (CompletionException wrapped) {
            if (wrapped.getCause() instanceof ZetcdException error) {
                error.fillInStackTrace(); // Who waits wants to see where it did.
                throw error;
            }
            throw wrapped;
        }
    }

    /** Sends an arbitrary request. A write may take effect even if its future is canceled. */
    public <R extends Response> CompletableFuture<R> call(Request request, Class<R> type) {
        return loop.call(request, type, timeoutNanos());
    }

    /** Sends an internal request. See {@link Loop#ask}. */
    <R extends Response> CompletableFuture<R> ask(Request request, Class<R> type) {
        return loop.ask(request, type, timeoutNanos());
    }

    long timeoutNanos() {
        return timeout.toNanos();
    }

    /** Reads a key. */
    public CompletableFuture<RangeResponse> get(String key) {
        return call(Requests.get(key), RangeResponse.class);
    }

    /** Reads a key. */
    public CompletableFuture<RangeResponse> get(Bytes key) {
        return call(Requests.get(key), RangeResponse.class);
    }

    /** Reads all keys with the given prefix. */
    public CompletableFuture<RangeResponse> getPrefix(String prefix) {
        return call(Requests.getPrefix(prefix), RangeResponse.class);
    }

    /** Writes a key. */
    public CompletableFuture<PutResponse> put(String key, String value) {
        return call(Requests.put(key, value), PutResponse.class);
    }

    /** Writes a key. */
    public CompletableFuture<PutResponse> put(Bytes key, Bytes value) {
        return call(Requests.put(key, value), PutResponse.class);
    }

    /** Writes a key that is deleted when the TTL expires, unless its lease is kept alive. */
    public CompletableFuture<PutTTLResponse> put(Bytes key, Bytes value, Duration ttl) {
        return call(new PutTTLRequest(key, value, Lease.seconds(ttl)), PutTTLResponse.class);
    }

    /** Deletes a key. */
    public CompletableFuture<DeleteRangeResponse> delete(String key) {
        return call(Requests.delete(key), DeleteRangeResponse.class);
    }

    /** Deletes a key. */
    public CompletableFuture<DeleteRangeResponse> delete(Bytes key) {
        return call(Requests.delete(key), DeleteRangeResponse.class);
    }

    /** Deletes all keys with the given prefix. */
    public CompletableFuture<DeleteRangeResponse> deletePrefix(String prefix) {
        return call(Requests.deletePrefix(prefix), DeleteRangeResponse.class);
    }

    /** Starts building a transaction. */
    public Transaction transaction() {
        return new Transaction(this);
    }

    /**
     * Grants a lease and keeps it alive until it is closed. Use a TTL of at least 10 s, because electing a new leader
     * takes 2 s.
     */
    public CompletableFuture<Lease> lease(Duration ttl) {
        long begun = System.nanoTime();
        return call(new LeaseGrantRequest(Lease.seconds(ttl)), LeaseGrantResponse.class)
                .thenApply(granted -> new Lease(this, granted.id(), granted.ttl(), begun));
    }

    /** Watches a key for future changes. The returned future completes once a member has created the watch. */
    public CompletableFuture<Watch> watch(String key) {
        return watch(Requests.watch(key));
    }

    /** Watches all keys with the given prefix for future changes. */
    public CompletableFuture<Watch> watchPrefix(String prefix) {
        return watch(Requests.watchPrefix(prefix));
    }

    /** Starts a watch from a request built with {@link Requests}. The request's stream id is ignored. */
    public CompletableFuture<Watch> watch(WatchCreateRequest request) {
        return loop.watch(request, timeoutNanos(), loop.callbacks).opened;
    }

    /** Observes leadership changes in an election without taking part in it. */
    public Leaders observe(String name) {
        return new Leaders(this, Bytes.of(name));
    }

    /**
     * Closes the client, failing all pending calls and watches. Any writes that are still in flight have an unknown
     * outcome.
     */
    @Override
    public void close() {
        loop.close();
    }
}
