package zetcd.messages;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.function.Consumer;

/** A MessagePack encoder that uses the shortest encoding for every integer and length. */
public final class Packer {
    private byte[] buffer = new byte[64];
    private int size;

    /** Creates an encoder with an empty buffer. */
    public Packer() {}

    /** Returns the bytes written so far. */
    public byte[] toBytes() {
        return Arrays.copyOf(buffer, size);
    }

    void array(int length) {
        header(length, 0x90, 15, -1, 0xdc);
    }

    void integer(long value) {
        if (value >= 0) {
            unsigned(value);
        } else if (value >= -32) {
            fixed(value, 1);
        } else {
            int power = value >= Byte.MIN_VALUE ? 0 : value >= Short.MIN_VALUE ? 1 : value >= Integer.MIN_VALUE ? 2 : 3;
            fixed(0xd0 + power, 1);
            fixed(value, 1 << power);
        }
    }

    /** Writes an unsigned 64-bit integer. */
    void unsigned(long value) {
        if (value >= 0 && value < 128) {
            fixed(value, 1);
            return;
        }
        int power = (value >>> 8) == 0 ? 0 : (value >>> 16) == 0 ? 1 : (value >>> 32) == 0 ? 2 : 3;
        fixed(0xcc + power, 1);
        fixed(value, 1 << power);
    }

    void bool(boolean value) {
        fixed(value ? 0xc3 : 0xc2, 1);
    }

    void string(String value) {
        byte[] bytes = value.getBytes(StandardCharsets.UTF_8);
        header(bytes.length, 0xa0, 31, 0xd9, 0xda);
        raw(bytes);
    }

    void bytes(Bytes value) {
        header(value.size(), 0, -1, 0xc4, 0xc5);
        raw(value.unsafeArray());
    }

    void nullable(Message value) {
        if (value == null) {
            fixed(0xc0, 1);
        } else {
            value.write(this);
        }
    }

    <T> void list(List<T> values, Consumer<T> writer) {
        array(values.size());
        values.forEach(writer);
    }

    /** Writes a length header. Not every type supports a one-byte length. */
    private void header(int length, int fix, int fixMax, int oneByte, int twoBytes) {
        if (length <= fixMax) {
            fixed(fix | length, 1);
        } else if (length < 1 << 8 && oneByte >= 0) {
            fixed(oneByte, 1);
            fixed(length, 1);
        } else if (length < 1 << 16) {
            fixed(twoBytes, 1);
            fixed(length, 2);
        } else {
            fixed(twoBytes + 1, 1);
            fixed(length, 4);
        }
    }

    private void fixed(long value, int length) {
        reserve(length);
        for (int shift = 8 * (length - 1); shift >= 0; shift -= 8) {
            buffer[size++] = (byte) (value >>> shift);
        }
    }

    private void raw(byte[] bytes) {
        reserve(bytes.length);
        System.arraycopy(bytes, 0, buffer, size, bytes.length);
        size += bytes.length;
    }

    private void reserve(int length) {
        if (buffer.length - size < length) {
            buffer = Arrays.copyOf(buffer, Math.max(2 * buffer.length, Math.addExact(size, length)));
        }
    }
}
