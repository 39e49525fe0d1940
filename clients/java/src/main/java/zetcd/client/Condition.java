package zetcd.client;

import zetcd.messages.Bytes;
import zetcd.messages.Compare;
import zetcd.messages.CompareResult;
import zetcd.messages.CompareTarget;
import zetcd.messages.Operand;

/**
 * The left-hand side of a {@link Transaction} condition, as in {@code Condition.value("a").is("1")}. If a key does
 * not exist, its version, create revision and mod revision are all 0.
 */
public final class Condition {
    private final Bytes key;
    private final CompareTarget target;

    private Condition(Bytes key, CompareTarget target) {
        this.key = key;
        this.target = target;
    }

    /** Selects the key's value. */
    public static Condition value(Bytes key) {
        return new Condition(key, CompareTarget.VALUE);
    }

    /** Selects the key's value. */
    public static Condition value(String key) {
        return value(Bytes.of(key));
    }

    /** Selects the number of times the key has been written since it was created. */
    public static Condition version(Bytes key) {
        return new Condition(key, CompareTarget.VERSION);
    }

    /** Selects the number of times the key has been written since it was created. */
    public static Condition version(String key) {
        return version(Bytes.of(key));
    }

    /** Selects the revision at which the key was created. */
    public static Condition createRevision(Bytes key) {
        return new Condition(key, CompareTarget.CREATE);
    }

    /** Selects the revision at which the key was last modified. */
    public static Condition modRevision(Bytes key) {
        return new Condition(key, CompareTarget.MOD);
    }

    /** Selects the revision at which the key was last modified. */
    public static Condition modRevision(String key) {
        return modRevision(Bytes.of(key));
    }

    /** Selects the id of the lease that the key is attached to. */
    public static Condition lease(Bytes key) {
        return new Condition(key, CompareTarget.LEASE);
    }

    /** Returns a condition that is true if the selected field equals the given number. */
    public Compare is(long number) {
        return compare(CompareResult.EQUAL, new Operand.Number(number));
    }

    /** Returns a condition that is true if the selected field equals the given value. */
    public Compare is(Bytes value) {
        return compare(CompareResult.EQUAL, new Operand.Value(value));
    }

    /** Returns a condition that is true if the selected field equals the given value. */
    public Compare is(String value) {
        return is(Bytes.of(value));
    }

    /** Returns a condition that compares the selected field with a number or value using the given operator. */
    public Compare compare(CompareResult relation, Operand operand) {
        if (operand instanceof Operand.Value != (target == CompareTarget.VALUE)) {
            String expected = target == CompareTarget.VALUE ? "a string or bytes" : "a number";
            throw new IllegalArgumentException("operand: " + target + " is compared with " + expected);
        }
        return new Compare(relation, target, key).withOperand(operand);
    }
}
