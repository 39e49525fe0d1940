package zetcd.client;

import java.net.InetAddress;
import java.util.List;
import java.util.function.Predicate;
import java.util.stream.IntStream;

/** Selects the URLs of a member list that a client may use. */
final class Advertised {
    static final int URLS_MAX = 64;

    private Advertised() {}

    /** Returns the first of every member's URLs, then the second, and so on. */
    static List<String> urls(List<List<String>> voters) {
        return IntStream.range(0, voters.stream().mapToInt(List::size).max().orElse(0))
                .boxed()
                .flatMap(rank -> voters.stream().filter(urls -> rank < urls.size()).map(urls -> urls.get(rank)))
                .filter(Advertised::isDialable)
                .distinct()
                .limit(URLS_MAX)
                .toList();
    }

    static String host(String url) {
        return url.replaceAll("^tcp://\\[?|\\]?:\\d+$", "");
    }

    private static boolean isDialable(String url) {
        try {
            return ClientOptions.endpoint(url).equals(url)
                    && !host(url).equals("*")
                    && !hasAddress(url, InetAddress::isAnyLocalAddress);
        } catch (IllegalArgumentException _) {
            return false;
        }
    }

    static boolean isLoopback(String url) {
        return host(url).equalsIgnoreCase("localhost") || hasAddress(url, InetAddress::isLoopbackAddress);
    }

    /** Returns whether the host is a literal address of the given kind. A name is not looked up. */
    private static boolean hasAddress(String url, Predicate<InetAddress> isOfKind) {
        try {
            return isOfKind.test(InetAddress.ofLiteral(host(url)));
        } catch (IllegalArgumentException _) {
            return false;
        }
    }
}
