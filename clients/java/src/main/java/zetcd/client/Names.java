package zetcd.client;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/** Resolves host names on separate threads, because DNS lookups can be slow. */
final class Names {
    /** The lookups in progress. Concurrent requests for the same host share a single lookup. */
    private final Map<String, CompletableFuture<InetAddress[]>> pending = new ConcurrentHashMap<>();

    CompletableFuture<InetAddress[]> find(String host) {
        CompletableFuture<InetAddress[]> known = pending.get(host);
        if (known != null) {
            return known;
        }
        CompletableFuture<InetAddress[]> found = new CompletableFuture<>();
        pending.put(host, found);
        Threads.daemon("zetcd-name-" + host, () -> look(host, found)).start();
        return found;
    }

    private void look(String host, CompletableFuture<InetAddress[]> found) {
        InetAddress[] addresses = {};
        try {
            addresses = InetAddress.getAllByName(host);
        } catch (UnknownHostException _) {
            addresses = new InetAddress[0];
        } finally {
            pending.remove(host);
            found.complete(addresses);
        }
    }
}
