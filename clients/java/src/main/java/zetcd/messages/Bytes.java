package zetcd.messages;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** An immutable byte string, used for keys and values. Instances sort in the same order as keys on the server. */
public final class Bytes implements Comparable<Bytes> {
    /** The empty byte string. */
    public static final Bytes EMPTY = new Bytes(new byte[0]);

    private final byte[] content;

    private Bytes(byte[] content) {
        this.content = content;
    }

    /** Returns the UTF-8 encoding of a string. */
    public static Bytes of(String text) {
        return new Bytes(text.getBytes(StandardCharsets.UTF_8));
    }

    /** Returns a byte string containing a copy of the given array. */
    public static Bytes of(byte... content) {
        return content.length == 0 ? EMPTY : new Bytes(content.clone());
    }

    /** Wraps an array without copying it. The array must not be modified afterward. */
    static Bytes wrap(byte[] content) {
        return new Bytes(content);
    }

    byte[] unsafeArray() {
        return content;
    }

    /** Returns the number of bytes. */
    public int size() {
        return content.length;
    }

    /** Returns whether this byte string is empty. */
    public boolean isEmpty() {
        return content.length == 0;
    }

    /** Returns a copy of the contents as an array. */
    public byte[] toByteArray() {
        return content.clone();
    }

    /** Returns the concatenation of this byte string and the given one. */
    public Bytes plus(Bytes more) {
        byte[] joined = Arrays.copyOf(content, content.length + more.content.length);
        System.arraycopy(more.content, 0, joined, content.length, more.content.length);
        return new Bytes(joined);
    }

    /** Returns the range end that selects all keys with this prefix. */
    public Bytes prefixEnd() {
        int length = content.length;
        while (length > 0 && content[length - 1] == (byte) 0xff) {
            length--;
        }
        if (length == 0) {
            return of((byte) 0);
        }
        byte[] end = Arrays.copyOf(content, length);
        end[length - 1]++;
        return new Bytes(end);
    }

    @Override
    public int compareTo(Bytes other) {
        return Arrays.compareUnsigned(content, other.content);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Bytes bytes && Arrays.equals(content, bytes.content);
    }

    @Override
    public int hashCode() {
        return Arrays.hashCode(content);
    }

    /** Decodes the bytes as UTF-8, substituting the replacement character for invalid sequences. */
    @Override
    public String toString() {
        return new String(content, StandardCharsets.UTF_8);
    }
}
