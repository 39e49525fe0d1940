package zetcd.client;

import java.util.concurrent.CompletableFuture;
import zetcd.messages.TxnRequest;
import zetcd.messages.TxnResponse;

/**
 * Executes a lock transaction and retries it if the outcome is unknown. Lock transactions are idempotent because
 * they check the state that they are about to modify. They are the only exception to the rule that writes are never
 * repeated. Confined to the client's thread.
 */
final class Repetition {
    private static final int ATTEMPTS = 3;

    /** The result of the transaction. Canceling this future cancels the call in progress. */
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

    /** Returns whether any attempt has an unknown outcome and could therefore still be executed. */
    boolean mayComeLate() {
        return answers < attempts;
    }

    /** Returns whether the transaction may have been executed or could still be executed. */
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
        // Report the unknown outcome even if a retry failed differently, because the first attempt may have been
        // applied.
        result.settle(response, error != null && firstUnknown != null ? firstUnknown : error);
    }

    private void cancel() {
        call.cancel(false);
    }
}
