package zetcd.client;

import zetcd.messages.Bytes;
import zetcd.messages.DeleteRangeRequest;
import zetcd.messages.PutRequest;
import zetcd.messages.RangeRequest;
import zetcd.messages.WatchCreateRequest;

/**
 * Factory methods that create requests for {@link ZetcdClient#call}, {@link Transaction} and {@link
 * ZetcdClient#watch}. Use a request's {@code with…} methods to set additional options.
 */
public final class Requests {
    private static final Bytes FIRST = Bytes.of((byte) 0);

    private Requests() {}

    /** Reads a key. */
    public static RangeRequest get(Bytes key) {
        return new RangeRequest(key);
    }

    /** Reads a key. */
    public static RangeRequest get(String key) {
        return get(Bytes.of(key));
    }

    /** Reads all keys with the given prefix. An empty prefix matches every key. */
    public static RangeRequest getPrefix(Bytes prefix) {
        return new RangeRequest(begin(prefix)).withRangeEnd(prefix.prefixEnd());
    }

    /** Reads all keys with the given prefix. An empty prefix matches every key. */
    public static RangeRequest getPrefix(String prefix) {
        return getPrefix(Bytes.of(prefix));
    }

    /** Writes a key. */
    public static PutRequest put(Bytes key, Bytes value) {
        return new PutRequest(key).withValue(value);
    }

    /** Writes a key. */
    public static PutRequest put(String key, String value) {
        return put(Bytes.of(key), Bytes.of(value));
    }

    /** Deletes a key. */
    public static DeleteRangeRequest delete(Bytes key) {
        return new DeleteRangeRequest(key);
    }

    /** Deletes a key. */
    public static DeleteRangeRequest delete(String key) {
        return delete(Bytes.of(key));
    }

    /** Deletes all keys with the given prefix. An empty prefix matches every key. */
    public static DeleteRangeRequest deletePrefix(Bytes prefix) {
        return new DeleteRangeRequest(begin(prefix)).withRangeEnd(prefix.prefixEnd());
    }

    /** Deletes all keys with the given prefix. An empty prefix matches every key. */
    public static DeleteRangeRequest deletePrefix(String prefix) {
        return deletePrefix(Bytes.of(prefix));
    }

    /** Watches a key for future changes. */
    public static WatchCreateRequest watch(Bytes key) {
        return new WatchCreateRequest(0, key).withFragment(true);
    }

    /** Watches a key for future changes. */
    public static WatchCreateRequest watch(String key) {
        return watch(Bytes.of(key));
    }

    /** Watches all keys with the given prefix for future changes. An empty prefix matches every key. */
    public static WatchCreateRequest watchPrefix(Bytes prefix) {
        return watch(begin(prefix)).withRangeEnd(prefix.prefixEnd());
    }

    /** Watches all keys with the given prefix for future changes. An empty prefix matches every key. */
    public static WatchCreateRequest watchPrefix(String prefix) {
        return watchPrefix(Bytes.of(prefix));
    }

    /** Replaces an empty prefix with the smallest possible key, because keys must not be empty. */
    private static Bytes begin(Bytes prefix) {
        return prefix.isEmpty() ? FIRST : prefix;
    }
}
