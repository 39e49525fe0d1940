package zetcd.client;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.random.RandomGenerator;

/** Decides which member to connect to next, and when. */
final class Route {
    private static final Pause PAUSE = new Pause(50, 1000);

    private final List<String> endpoints;
    private final RandomGenerator random;
    private int position;
    /** The number of consecutive failed connections. */
    private int failures;
    /** The earliest reconnect time for each member that has asked the client to back off. */
    private final Map<String, Long> avoided = new HashMap<>();
    /** Members that have permanently rejected this client. */
    private final Map<String, ZetcdException> refusals = new HashMap<>();

    Route(List<String> endpoints, RandomGenerator random) {
        this.endpoints = endpoints;
        this.random = random;
    }

    String endpoint() {
        return endpoints.get(position);
    }

    boolean hasOthers() {
        return endpoints.size() > 1;
    }

    void works() {
        failures = 0;
        refusals.clear();
    }

    void failed(boolean moves) {
        failures++;
        if (moves) {
            position = (position + 1) % endpoints.size();
        }
    }

    /** Makes the next connection go to the given member, without a backoff. */
    void choose(String endpoint) {
        position = endpoints.indexOf(endpoint);
        avoided.remove(endpoint);
        excuse();
    }

    /** Skips the backoff after the next failure, for cases where the member is not at fault. */
    void excuse() {
        failures = -1;
    }

    void avoid(long until) {
        avoided.put(endpoint(), until);
    }

    /**
     * Records that the current member has permanently rejected this client. Returns true if all members have done so.
     */
    boolean refused(ZetcdException error) {
        refusals.put(endpoint(), error);
        return refusals.size() == endpoints.size();
    }

    void forgetRefusals() {
        refusals.clear();
    }

    /** Returns the backoff delay for the current number of failures. */
    long pause() {
        int rounds = failures / endpoints.size();
        return rounds == 0 ? 0 : PAUSE.after(rounds - 1, random);
    }

    /** Selects the next usable member, and returns the earliest time at which the client may connect to it. */
    long next(long now) {
        int best = position;
        long earliest = Long.MAX_VALUE;
        for (int i = 0; i < endpoints.size(); i++) {
            int candidate = (position + i) % endpoints.size();
            long from = avoided.getOrDefault(endpoints.get(candidate), now);
            if (from < earliest) {
                earliest = from;
                best = candidate;
            }
            if (from <= now) {
                break;
            }
        }
        position = best;
        return Math.max(earliest, now);
    }
}
