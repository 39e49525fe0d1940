package zetcd.client;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.random.RandomGenerator;
import java.util.stream.Stream;
import zetcd.messages.Member;
import zetcd.messages.Welcome;

/**
 * Decides which member to connect to next, and when, and follows the cluster to new addresses. See "Following the
 * membership" in the protocol specification.
 */
final class Route {
    static final long LIST_INTERVAL = TimeUnit.MINUTES.toNanos(1);
    /** A program that ends this soon after its first WELCOME never asks for the members. */
    static final long FIRST_LIST_DELAY = TimeUnit.SECONDS.toNanos(1);
    private static final Pause PAUSE = new Pause(50, 1000);

    private final List<String> own;
    private final ClientOptions options;
    private final RandomGenerator random;
    /** Whether a list has shown that the client shares the members' view of the network. */
    private boolean sharesView;
    /** The id of the last session's cluster. */
    private long clusterId;
    /** Whether each member that has been a voter is one in the last list. */
    private final Map<Long, Boolean> voters = new HashMap<>();
    private long firstListAt = Session.NEVER;
    /** The URL that gave the last list, or null. */
    private String source;
    private long listedAt;
    /** Whether each own URL that has been listed still is. One that is not is retired. */
    private final Map<String, Boolean> ownListed = new HashMap<>();
    private boolean prefersLearned;
    /** Never empty. */
    private List<String> preferred;
    private List<String> spares = List.of();
    private String current;
    /** The index of the preferred URL that was tried last. */
    private int position;
    /** The number of preferred URLs that this round has tried. */
    private int tried = 1;
    private int nextSpare;
    /** The number of consecutive failed connections. */
    private int failures;
    /** The earliest reconnect time for each member that has asked the client to back off. */
    private final Map<String, Long> avoided = new HashMap<>();
    /** Members that have permanently rejected this client. */
    private final Map<String, ZetcdException> refusals = new HashMap<>();

    Route(ClientOptions options, RandomGenerator random) {
        this.own = options.endpoints();
        this.options = options;
        this.random = random;
        this.preferred = own;
        this.current = own.getFirst();
    }

    String endpoint() {
        return current;
    }

    boolean hasOthers() {
        return preferred.size() + spares.size() > 1;
    }

    boolean isAtSpare() {
        return !preferred.contains(current);
    }

    // --- choosing -----------------------------------------------------------------------------

    /** Records that the current member has served the client, so that a new round begins if it fails. */
    void works() {
        failures = 0;
        tried = 0;
    }

    void failed(boolean moves) {
        failures++;
        if (moves) {
            advance();
        }
    }

    /** Makes the next connection go to the given member, without a backoff. */
    void choose(String endpoint) {
        moveTo(endpoint);
        avoided.remove(endpoint);
        tried = 0;
        excuse();
    }

    /** Skips the backoff after the next failure, for cases where the member is not at fault. */
    void excuse() {
        failures = -1;
    }

    void avoid(long until) {
        avoided.put(current, until);
    }

    /** Records that the current member has permanently rejected this client. */
    void refused(ZetcdException error) {
        refusals.put(current, error);
    }

    void forgetRefusals() {
        refusals.clear();
    }

    /** Returns the error with which to fail all calls now that the current attempt has failed, or null to go on. */
    ZetcdException finalRefusal() {
        boolean isFinal = refusals.keySet().containsAll(preferred) && (spares.isEmpty() || isAtSpare());
        return isFinal ? refusals.get(preferred.get(position)) : null;
    }

    /** Returns the backoff delay for the current number of failures. */
    long pause() {
        int rounds = failures / roundLength();
        return rounds == 0 ? 0 : PAUSE.after(rounds - 1, random);
    }

    /** Selects the next usable member, and returns the earliest time at which the client may connect to it. */
    long next(long now) {
        String best = current;
        for (int left = roundLength(); left > 0; left--) {
            long from = avoided.getOrDefault(current, now);
            if (from <= now) {
                return now;
            }
            best = from < avoided.get(best) ? current : best;
            advance();
        }
        moveTo(best);
        return avoided.get(best);
    }

    /** Returns the other URLs, in the order in which a search asks them. */
    List<String> others() {
        List<String> all = new ArrayList<>(preferred);
        Collections.rotate(all, -position - 1);
        all.addAll(spares);
        all.remove(current);
        return all;
    }

    private int roundLength() {
        return preferred.size() + (spares.isEmpty() ? 0 : 1);
    }

    private void moveTo(String endpoint) {
        current = endpoint;
        position = isAtSpare() ? position : preferred.indexOf(endpoint);
    }

    /** A round has only one spare, because waiting for many dead addresses could outlast a lease. */
    private void advance() {
        if (tried >= preferred.size() && !spares.isEmpty()) {
            current = spares.get(nextSpare);
            nextSpare = (nextSpare + 1) % spares.size();
            tried = 0;
        } else {
            position = (position + 1) % preferred.size();
            current = preferred.get(position);
            tried++;
        }
    }

    // --- checking and learning ----------------------------------------------------------------

    /** Returns whether a URL needs no check, because it is the client's own and is not retired. */
    boolean trusts(String endpoint) {
        return own.contains(endpoint) && ownListed.getOrDefault(endpoint, true);
    }

    /** Returns why a URL that has sent this WELCOME must get no token, password or request, or null if it may. */
    String objection(String endpoint, Welcome welcome) {
        if (options.curve() != null || options.keyFiles() != null || trusts(endpoint)) {
            return null;
        } else if (welcome.clusterId() != clusterId) {
            return "it belongs to cluster %x, not %x".formatted(welcome.clusterId(), clusterId);
        }
        long member = welcome.memberId();
        return voters.getOrDefault(member, true) ? null : "member %x was removed from the cluster".formatted(member);
    }

    /** Records that a session has opened, and returns when it should first ask for the members. */
    long welcomed(long shownId, long now) {
        refusals.clear();
        source = shownId == clusterId ? source : null;
        ownListed.values().removeIf(isListed -> isListed && shownId != clusterId); // A stranger must not retire them.
        clusterId = shownId;
        firstListAt = Math.min(firstListAt, now + FIRST_LIST_DELAY);
        boolean asks = options.follow() == null ? own.size() > 1 : options.follow();
        return !asks ? Session.NEVER : current.equals(source) ? listedAt + LIST_INTERVAL : firstListAt;
    }

    /** Takes the member list that the current member has given. */
    void learn(List<Member> members, long now) {
        List<Member> voting = members.stream().filter(each -> !each.isLearner()).toList();
        List<String> listed = Advertised.urls(voting.stream().map(Member::nativeUrls).toList());
        source = current;
        listedAt = now;
        voters.replaceAll((_, _) -> false);
        voting.forEach(each -> voters.put(each.id(), true));
        ownListed.replaceAll((_, _) -> false);
        ownListed.remove(current);
        own.stream().filter(listed::contains).forEach(each -> ownListed.put(each, true));
        List<String> remote = listed.stream().filter(each -> !Advertised.isLoopback(each)).toList();
        sharesView |= !Collections.disjoint(own, remote);
        arrange(Boolean.TRUE.equals(options.follow()) ? listed : sharesView ? remote : List.of());
    }

    /** Divides the learned and own URLs into preferred ones and spares. */
    private void arrange(List<String> learned) {
        prefersLearned = !own.contains(current) || prefersLearned && learned.contains(current);
        List<String> best = prefersLearned ? learned : own.stream().filter(this::trusts).toList();
        preferred = best.isEmpty() ? List.of(current) : best;
        List<String> all = Stream.concat(learned.stream(), own.stream()).distinct().toList();
        spares = all.stream().filter(each -> !preferred.contains(each)).toList();
        position = preferred.size() - 1;
        moveTo(current);
        tried = 0;
        nextSpare = 0;
        avoided.keySet().retainAll(all);
    }
}
