package zetcd.client;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/** Looks up names of hosts on threads of their own, because a name server may take its time. */
final class Names {
    /** One look-up for each host at a time, however often it is asked for. */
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
        } catch (UnknownHostException unknown) {
            addresses = new InetAddress[0];
        } finally {
            pending.remove(host);
            found.complete(addresses);
        }
    }
}
