package zetcd.messages;

/** Thrown when received data does not conform to the protocol. */
public final class MalformedException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** Creates an exception with a message that describes the problem. */
    public MalformedException(String message) {
        super(message);
    }
}
