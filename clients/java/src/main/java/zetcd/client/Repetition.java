package zetcd.client;

import java.util.concurrent.CompletableFuture;
import zetcd.messages.TxnRequest;
import zetcd.messages.TxnResponse;

/**
 * Makes a transaction of a lock, again if its outcome is unknown. Each of them tests what it is about to change,
 * so doing it twice is doing it once: the one exception to the rule that a change is never repeated.
 * It belongs to the client's thread.
 */
final class Repetition {
    private static final int ATTEMPTS = 3;

    /** Cancelling it cancels the call that runs. */
    final Outcome<TxnResponse> result = new Outcome<>(this::cancel);

    private final ZetcdClient client;
    private final TxnRequest request;
    private CompletableFuture<TxnResponse> call;
    private Throwable firstUnknown;
    private int answers;
    private int attempts;

    Repetition(ZetcdClient client, TxnRequest request) {
        this.client = client;
        this.request = request;
        send();
    }

    /** Says whether a request has had no certain answer, so that it may be executed later. */
    boolean mayComeLate() {
        return answers < attempts;
    }

    /** Says whether the transaction may have been executed, or may still be. */
    boolean mayHaveHappened() {
        return mayComeLate() || !result.isCompletedExceptionally();
    }

    private void send() {
        attempts++;
        call = client.ask(request, TxnResponse.class);
        call.whenComplete(this::ended);
    }

    private void ended(TxnResponse response, Throwable error) {
        if (call.isCancelled()) {
            return;
        }
        if (error instanceof UnknownOutcomeException) {
            firstUnknown = firstUnknown == null ? error : firstUnknown;
            if (attempts < ATTEMPTS) {
                send();
                return;
            }
        } else {
            answers++;
        }
        // Whatever a later attempt fails with, the first one may have happened.
        result.settle(response, error != null && firstUnknown != null ? firstUnknown : error);
    }

    private void cancel() {
        call.cancel(false);
    }
}
