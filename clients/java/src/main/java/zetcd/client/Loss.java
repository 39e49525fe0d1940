package zetcd.client;

/**
 * Why a connection has ended.
 *
 * @param failure not null if another connection would fail alike
 */
record Loss(String reason, ConnectFailure failure) {
    static final Loss UNEXPLAINED = new Loss("the connection was lost");

    Loss(String reason) {
        this(reason, null);
    }
}
