package zetcd.client;

/** A mistake in the options that keeps a client from connecting. */
public enum ConnectFailure {
    /** The port does not speak the native protocol. */
    WRONG_PORT,
    /** Only one side encrypts, or one side does not know the key of the other. */
    KEYS_REFUSED
}
