package zetcd.messages;

import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.function.Supplier;

/**
 * A MessagePack decoder for untrusted input. Lengths are checked against the remaining bytes, and the nesting depth
 * is limited to prevent a stack overflow. Any invalid input causes a {@link MalformedException}.
 */
public final class Unpacker {
    /** Transactions can be nested up to 32 levels deep, and each level uses two arrays. */
    private static final int DEPTH_MAX = 200;

    private final byte[] buffer;
    private int position;
    private int depth;

    /** Creates a decoder that starts reading at the given position. */
    public Unpacker(byte[] buffer, int position) {
        this.buffer = buffer;
        this.position = position;
    }

    /** Checks that all input has been consumed. */
    public void end() {
        if (position != buffer.length) {
            throw new MalformedException((buffer.length - position) + " bytes follow a message");
        }
    }

    /** Starts reading an untagged message, and returns its element count. */
    int message(String name, int required) {
        if (++depth > DEPTH_MAX) {
            throw new MalformedException("messages are nested too deep");
        }
        int size = array();
        if (size < required) {
            throw new MalformedException(name + " has " + size + " elements, not " + required);
        }
        return size;
    }

    /** Starts reading a tagged message. */
    int message(String name, int required, int tag) {
        int size = message(name, required);
        if (integer() != tag) {
            throw new MalformedException("the tag is not that of " + name);
        }
        return size;
    }

    /** Finishes reading a message, skipping any fields that were added in a later version. */
    void endMessage(int size, int known) {
        for (long left = (long) size - known; left > 0; left--) {
            left += skip();
        }
        depth--;
    }

    /** Returns the tag of the next message without consuming any input. */
    public int peekTag() {
        int begin = position;
        if (array() == 0) {
            throw new MalformedException("a message is empty");
        }
        long tag = integer();
        position = begin;
        return tag == (int) tag ? (int) tag : -1;
    }

    long integer() {
        int begin = position;
        int head = head();
        if (head >= 0xcc && head <= 0xcf) {
            long value = fixed(1 << (head - 0xcc));
            if (value < 0) {
                throw wrong("a signed integer", begin);
            }
            return value;
        }
        return small(head, begin, "an integer");
    }

    /** Reads an unsigned 64-bit integer. */
    long unsigned() {
        int begin = position;
        int head = head();
        long value = head >= 0xcc && head <= 0xcf ? fixed(1 << (head - 0xcc)) : small(head, begin, "an integer");
        if (value < 0 && head != 0xcf) {
            throw wrong("an unsigned integer", begin);
        }
        return value;
    }

    /** Decodes a fixint or a signed integer whose first byte has already been read. */
    private long small(int head, int begin, String wanted) {
        if (head < 0x80 || head >= 0xe0) {
            return (byte) head;
        }
        return switch (head) {
            case 0xd0 -> (byte) fixed(1);
            case 0xd1 -> (short) fixed(2);
            case 0xd2 -> (int) fixed(4);
            case 0xd3 -> fixed(8);
            default -> throw wrong(wanted, begin);
        };
    }

    boolean bool() {
        int begin = position;
        return switch (head()) {
            case 0xc2 -> false;
            case 0xc3 -> true;
            default -> throw wrong("true or false", begin);
        };
    }

    String string() {
        int begin = position;
        int head = head();
        int length = (head & 0xe0) == 0xa0 ? head & 0x1f : length(head, 0xd9, "a text", begin);
        ByteBuffer text = ByteBuffer.wrap(buffer, take(length), length);
        try {
            return StandardCharsets.UTF_8.newDecoder().decode(text).toString();
        } catch (CharacterCodingException _) {
            throw wrong("UTF-8", begin);
        }
    }

    boolean isBytes() {
        return position < buffer.length && (buffer[position] & 0xff) >= 0xc4 && (buffer[position] & 0xff) <= 0xc6;
    }

    Bytes bytes() {
        int begin = position;
        int length = length(head(), 0xc4, "bytes", begin);
        int from = take(length);
        return length == 0 ? Bytes.EMPTY : Bytes.wrap(Arrays.copyOfRange(buffer, from, from + length));
    }

    <T> T nullable(Supplier<T> reader) {
        if (position < buffer.length && (buffer[position] & 0xff) == 0xc0) {
            position++;
            return null;
        }
        return reader.get();
    }

    <T> List<T> list(Supplier<T> reader) {
        int size = array();
        if (size == 0) {
            return List.of();
        }
        List<T> found = new ArrayList<>(size);
        for (int i = 0; i < size; i++) {
            found.add(reader.get());
        }
        return Collections.unmodifiableList(found);
    }

    private int array() {
        int begin = position;
        int head = head();
        long size;
        if ((head & 0xf0) == 0x90) {
            size = head & 0x0f;
        } else if (head == 0xdc || head == 0xdd) {
            size = fixed(head == 0xdc ? 2 : 4);
        } else {
            throw wrong("an array", begin);
        }
        // Each element occupies at least one byte.
        if (size > buffer.length - position) {
            throw wrong("an array that is all there", begin);
        }
        return (int) size;
    }

    /**
     * Skips one value of any type. For an array or map, skips only the header and returns the number of nested values.
     */
    private long skip() {
        int begin = position;
        int head = head();
        if (head < 0x80 || head >= 0xe0 || head == 0xc0 || head == 0xc2 || head == 0xc3) {
            return 0;
        }
        if (head < 0xa0) {
            return (head & 0x0f) * (head < 0x90 ? 2L : 1L);
        }
        if (head >= 0xdc) {
            return fixed((head & 1) == 0 ? 2 : 4) * (head >= 0xde ? 2 : 1);
        }
        int length = switch (head) {
            case 0xc4, 0xc5, 0xc6 -> length(head, 0xc4, "bytes", begin);
            case 0xc7, 0xc8, 0xc9 -> length(head, 0xc7, "an extension", begin) + 1;
            case 0xca -> 4;
            case 0xcb -> 8;
            case 0xcc, 0xcd, 0xce, 0xcf -> 1 << (head - 0xcc);
            case 0xd0, 0xd1, 0xd2, 0xd3 -> 1 << (head - 0xd0);
            case 0xd4, 0xd5, 0xd6, 0xd7, 0xd8 -> 1 + (1 << (head - 0xd4));
            case 0xd9, 0xda, 0xdb -> length(head, 0xd9, "a text", begin);
            case 0xc1 -> throw wrong("a value", begin);
            default -> head & 0x1f;
        };
        take(length);
        return 0;
    }

    /** Reads a length of 1, 2 or 4 bytes, depending on which of three consecutive type markers precedes it. */
    private int length(int head, int first, String wanted, int begin) {
        if (head < first || head > first + 2) {
            throw wrong(wanted, begin);
        }
        long length = fixed(1 << (head - first));
        if (length > buffer.length - position) {
            throw wrong(wanted + " that are all there", begin);
        }
        return (int) length;
    }

    private int head() {
        return buffer[take(1)] & 0xff;
    }

    private long fixed(int length) {
        long value = 0;
        for (int i = take(length); i < position; i++) {
            value = value << 8 | buffer[i] & 0xff;
        }
        return value;
    }

    private int take(int length) {
        if (length > buffer.length - position) {
            throw new MalformedException("a message breaks off after " + buffer.length + " bytes");
        }
        position += length;
        return position - length;
    }

    private static MalformedException wrong(String wanted, int position) {
        return new MalformedException("expected " + wanted + " at byte " + position);
    }
}
