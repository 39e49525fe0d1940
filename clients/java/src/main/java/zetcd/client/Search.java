package zetcd.client;

import java.util.Iterator;
import java.util.List;

/**
 * Looks for a member that has a leader, after the session's member has reported that it has none. A second event loop
 * greets each other endpoint in turn, so the session keeps working. All methods run on the client's thread.
 */
final class Search implements AutoCloseable {
    /** The feature that a member lists while it has no leader. */
    private static final String LEADERLESS = "leaderless";

    private final ClientOptions options;
    private final Loop loop;
    /** The second event loop, or null until the first search. */
    private Loop scout;
    private boolean isRunning;

    Search(ClientOptions options, Loop loop) {
        this.options = options;
        this.loop = loop;
    }

    /** Starts a search on behalf of the given connection, unless one is running. */
    void begin(Session.Connection origin, List<String> candidates) {
        if (!isRunning) {
            greetNext(candidates.iterator(), origin);
        }
    }

    private void greetNext(Iterator<String> candidates, Session.Connection origin) {
        isRunning = false;
        if (!candidates.hasNext() || loop.isClosed()) {
            return;
        }
        if (scout == null) {
            scout = new Loop(options.withUser("", "").withLogger(null));
        }
        isRunning = true;
        String endpoint = candidates.next();
        scout.execute((visitor, begun) -> visitor.visit(endpoint, begun, welcome -> loop.execute((session, now) -> {
            if (welcome != null
                    && !welcome.features().contains(LEADERLESS)
                    && session.route.objection(endpoint, welcome) == null) {
                isRunning = false;
                session.moveTo(endpoint, origin, now);
            } else {
                greetNext(candidates, origin);
            }
        })));
    }

    @Override
    public void close() {
        if (scout != null) {
            scout.close();
        }
    }
}
