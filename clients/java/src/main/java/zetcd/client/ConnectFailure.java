package zetcd.client;

/** A configuration error that prevents the client from connecting. */
public enum ConnectFailure {
    /** The server on this port does not speak the native protocol. */
    WRONG_PORT,
    /** Encryption is enabled on only one side, or one side does not recognize the other's key. */
    KEYS_REFUSED
}
