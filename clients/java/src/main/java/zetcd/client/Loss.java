package zetcd.client;

/**
 * The reason a connection was lost.
 *
 * @param failure non-null if a new connection would fail in the same way
 */
record Loss(String reason, ConnectFailure failure) {
    static final Loss UNEXPLAINED = new Loss("the connection was lost");

    Loss(String reason) {
        this(reason, null);
    }
}
