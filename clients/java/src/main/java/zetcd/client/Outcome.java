package zetcd.client;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A future that notices when its user gives up, by {@code cancel} or {@code orTimeout}. The client hears of it
 * before any waiting thread does, so what that thread asks next comes after the fence or the clean-up.
 */
final class Outcome<T> extends CompletableFuture<T> {
    private final AtomicBoolean isDecided = new AtomicBoolean();
    private final Runnable onGivingUp;

    Outcome(Runnable onGivingUp) {
        this.onGivingUp = onGivingUp;
    }

    /** Completes it for the client, with the error if there is one. */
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
