package zetcd.client;

import java.util.LinkedHashMap;
import java.util.Map;

/** Makes maps that stay bounded, for hints about members and names that come and go. */
final class Recent {
    private static final int ENTRIES_MAX = 1024;

    private Recent() {}

    /** Returns a map that forgets the entry that was used least recently. */
    static <V> Map<String, V> map() {
        return new LinkedHashMap<>(16, 0.75f, true) {
            @Override
            protected boolean removeEldestEntry(Map.Entry<String, V> eldest) {
                return size() > ENTRIES_MAX;
            }
        };
    }
}
