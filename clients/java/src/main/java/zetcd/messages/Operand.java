package zetcd.messages;

import java.util.Objects;

/**
 * The right-hand side of a {@link Compare}. It is a byte string when comparing a key's value, and a number otherwise.
 */
public sealed interface Operand {
    /** The number zero. */
    Operand ZERO = new Number(0);

    /**
     * A numeric operand.
     *
     * @param number a revision, version or lease id
     */
    record Number(long number) implements Operand {
        @Override
        public void write(Packer out) {
            out.integer(number);
        }
    }

    /**
     * A byte string operand, for comparison with a key's value.
     *
     * @param value the bytes to compare against
     */
    record Value(Bytes value) implements Operand {
        /** Checks that the value is not null. */
        public Value {
            Objects.requireNonNull(value, "value");
        }

        @Override
        public void write(Packer out) {
            out.bytes(value);
        }
    }

    /** Encodes this operand. */
    void write(Packer out);

    /** Decodes an operand of either kind. */
    static Operand read(Unpacker in) {
        return in.isBytes() ? new Value(in.bytes()) : new Number(in.integer());
    }
}
