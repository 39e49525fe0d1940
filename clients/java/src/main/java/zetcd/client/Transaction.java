package zetcd.client;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import zetcd.messages.Compare;
import zetcd.messages.Operation;
import zetcd.messages.TxnRequest;
import zetcd.messages.TxnResponse;

/**
 * Builds a transaction, which atomically runs one list of operations if all of its conditions are true, and another
 * list otherwise.
 */
public final class Transaction {
    private final ZetcdClient client;
    private final List<Compare> conditions = new ArrayList<>();
    private final List<Operation> success = new ArrayList<>();
    private final List<Operation> failure = new ArrayList<>();

    Transaction(ZetcdClient client) {
        this.client = client;
    }

    /** Adds conditions. */
    public Transaction when(Compare... more) {
        conditions.addAll(List.of(more));
        return this;
    }

    /** Adds operations to run if all conditions are true. */
    public Transaction then(Operation... more) {
        success.addAll(List.of(more));
        return this;
    }

    /** Adds operations to run if any condition is false. */
    public Transaction otherwise(Operation... more) {
        failure.addAll(List.of(more));
        return this;
    }

    /** Returns this transaction as a request that can be nested in another transaction. */
    public TxnRequest toRequest() {
        return new TxnRequest(conditions, success, failure);
    }

    /** Executes the transaction. */
    public CompletableFuture<TxnResponse> commit() {
        return client.call(toRequest(), TxnResponse.class);
    }
}
