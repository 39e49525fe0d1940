package zetcd.client;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A future that detects when the user abandons it through {@code cancel} or {@code orTimeout}. The client is
 * notified before any waiting thread wakes up, so that thread's next request is ordered after the fence or cleanup.
 */
final class Outcome<T> extends CompletableFuture<T> {
    private final AtomicBoolean isDecided = new AtomicBoolean();
    private final Runnable onGivingUp;

    Outcome(Runnable onGivingUp) {
        this.onGivingUp = onGivingUp;
    }

    /** Completes the future on behalf of the client. If an error is given, the future completes exceptionally. */
    void settle(T value, Throwable error) {
        if (!isDecided.compareAndSet(false, true)) {
            return;
        }
        if (error == null) {
            super.complete(value);
        } else {
            super.completeExceptionally(error);
        }
    }

    private boolean giveUp() {
        boolean isFirst = isDecided.compareAndSet(false, true);
        if (isFirst) {
            onGivingUp.run();
        }
        return isFirst;
    }

    @Override
    public boolean cancel(boolean mayInterruptIfRunning) {
        return giveUp() ? super.cancel(mayInterruptIfRunning) : isCancelled();
    }

    @Override
    public boolean complete(T value) {
        return giveUp() && super.complete(value);
    }

    @Override
    public boolean completeExceptionally(Throwable error) {
        return giveUp() && super.completeExceptionally(error);
    }
}
