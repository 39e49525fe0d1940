package zetcd.client;

/**
 * The reason a connection was lost.
 *
 * @param failure non-null if a new connection would fail in the same way
 * @param hasOtherKeys whether the member has rejected one server key, and others are still untried
 */
record Loss(String reason, ConnectFailure failure, boolean hasOtherKeys) {
    static final Loss UNEXPLAINED = new Loss("the connection was lost");

    Loss(String reason) {
        this(reason, null);
    }

    Loss(String reason, ConnectFailure failure) {
        this(reason, failure, false);
    }
}
