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
 * A client of a zetcd cluster. It may be used by any number of threads.
 *
 * <p>It connects when it is first used, and goes on with another member when one dies. Reads are repeated
 * until their time is over. A change is never sent twice, unless the member said that nothing was done:
 * if its answer is lost, the call fails with {@link UnknownOutcomeException}.
 *
 * <p>Futures fail with a {@link ZetcdException}. {@link #await} waits for one and throws it as it is.
 */
public final class ZetcdClient implements AutoCloseable {
    final Loop loop;

    private final Duration timeout;

    private ZetcdClient(Loop loop, Duration timeout) {
        this.loop = loop;
        this.timeout = timeout;
    }

    /** Makes a client. */
    public ZetcdClient(ClientOptions options) {
        this(new Loop(options), options.timeout());
    }

    /** Makes a client for members at {@code tcp://host:port}. */
    public ZetcdClient(String... endpoints) {
        this(new ClientOptions(endpoints));
    }

    /** Returns the same client with another time for its calls. It has the same connection, and the same end. */
    public ZetcdClient withTimeout(Duration timeout) {
        return new ZetcdClient(loop, ClientOptions.check("timeout", timeout));
    }

    /**
     * Says whether a write whose outcome is unknown is fenced: it has happened before the next read or write of this
     * client, or it never will. False before the first call, and while a member runs a version before 0.3.0.
     */
    public boolean hasFence() {
        return loop.hasFence();
    }

    /**
     * Waits for a future of this client. An interrupt cancels the future, and the thread stays interrupted.
     *
     * @throws ZetcdException the call has failed; {@link UnknownOutcomeException} after an interrupt
     */
    public static <T> T await(CompletableFuture<T> future) {
        try {
            return future.get();
        } catch (ExecutionException failed) {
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

    /** Waits for a future, also if the thread is interrupted. */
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

    /** Sends any request. If the future is cancelled, a change may have happened all the same. */
    public <R extends Response> CompletableFuture<R> call(Request request, Class<R> type) {
        return loop.call(request, type, timeoutNanos());
    }

    /** Sends a request of the client's own: see {@link Loop#ask}. */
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

    /** Reads every key that begins so. */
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

    /** Writes a key that is deleted after a time, unless its lease is kept alive. */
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

    /** Deletes every key that begins so. */
    public CompletableFuture<DeleteRangeResponse> deletePrefix(String prefix) {
        return call(Requests.deletePrefix(prefix), DeleteRangeResponse.class);
    }

    /** Begins a transaction. */
    public Transaction transaction() {
        return new Transaction(this);
    }

    /** Grants a lease and keeps it alive until it is closed. Choose 10 s at least: a new leader takes 2 s. */
    public CompletableFuture<Lease> lease(Duration ttl) {
        long begun = System.nanoTime();
        return call(new LeaseGrantRequest(Lease.seconds(ttl)), LeaseGrantResponse.class)
                .thenApply(granted -> new Lease(this, granted.id(), granted.ttl(), begun));
    }

    /** Watches a key from now on. The future completes once a member has the watch. */
    public CompletableFuture<Watch> watch(String key) {
        return watch(Requests.watch(key));
    }

    /** Watches every key that begins so, from now on. */
    public CompletableFuture<Watch> watchPrefix(String prefix) {
        return watch(Requests.watchPrefix(prefix));
    }

    /** Watches what a request of {@link Requests} says. Its stream id does not count. */
    public CompletableFuture<Watch> watch(WatchCreateRequest request) {
        return loop.watch(request, timeoutNanos(), loop.callbacks).opened;
    }

    /** Observes the leaders of an election, without taking part in it. */
    public Leaders observe(String name) {
        return new Leaders(this, Bytes.of(name));
    }

    /** Ends every call and every watch. What waits fails; the outcome of unanswered changes is unknown. */
    @Override
    public void close() {
        loop.close();
    }
}
