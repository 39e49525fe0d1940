package zetcd.messages;

import java.nio.ByteBuffer;

/**
 * A protocol frame, consisting of its parsed header fields and its raw bytes.
 *
 * @param type the frame type, which is one of the constants in this class
 * @param requestId the unsigned id of the request or stream
 * @param deadlineMillis the time remaining until the request's deadline, in milliseconds
 * @param bytes the entire encoded frame
 */
public record Frame(int type, long requestId, long deadlineMillis, byte[] bytes) {
    /** Frame types. */
    public static final int HELLO = 1, WELCOME = 2, REQ = 3, RES = 4, PARTIAL = 5, ERR = 6, CANCEL = 7;
    /** Additional frame types. */
    public static final int WATCH = 8, CREDIT = 9, PING = 10, PONG = 11, GOAWAY = 12, REDIRECT = 13;

    private static final int HEADER_BYTES = 16;
    private static final byte MAGIC = 0x5a;
    private static final byte MAJOR = 1;
    private static final byte[] NOTHING = {};

    /** Encodes a frame that has no body. */
    public static byte[] encode(int type, long requestId) {
        return encode(type, requestId, 0, NOTHING);
    }

    /** Encodes a frame. */
    public static byte[] encode(int type, long requestId, long deadlineMillis, byte[] body) {
        return ByteBuffer.allocate(HEADER_BYTES + body.length)
                .put(MAGIC)
                .put(MAJOR)
                .put((byte) type)
                .put((byte) 0)
                .putLong(requestId)
                .putInt((int) deadlineMillis)
                .put(body)
                .array();
    }

    /**
     * Parses a frame's header.
     *
     * @throws MalformedException if the bytes are not a valid protocol frame
     */
    public static Frame decode(byte[] bytes) {
        if (bytes.length < HEADER_BYTES || bytes[0] != MAGIC || bytes[1] != MAJOR) {
            throw new MalformedException("a frame of " + bytes.length + " bytes has no header of this protocol");
        }
        ByteBuffer buffer = ByteBuffer.wrap(bytes);
        return new Frame(bytes[2] & 0xff, buffer.getLong(4), buffer.getInt(12) & 0xffffffffL, bytes);
    }

    /** Returns the size of the body. */
    public int bodySize() {
        return bytes.length - HEADER_BYTES;
    }

    /**
     * Decodes the frame body.
     *
     * @throws MalformedException if the body is not a valid message of the given type
     */
    public <T extends Message> T body(Class<T> family) {
        Unpacker in = new Unpacker(bytes, HEADER_BYTES);
        T found = Messages.read(in, family);
        in.end();
        return found;
    }
}
