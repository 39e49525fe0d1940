package zetcd.client;

import java.util.List;

/**
 * Looks for a member that has a leader, after the session's member has reported that it has none. A second event loop
 * greets each other endpoint in turn, so the session keeps working. All methods run on the client's thread.
 */
final class Search implements AutoCloseable {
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
    void begin(Session.Connection origin) {
        if (!isRunning) {
            greetAfter(origin.endpoint(), origin);
        }
    }

    private void greetAfter(String previous, Session.Connection origin) {
        List<String> endpoints = options.endpoints();
        String endpoint = endpoints.get((endpoints.indexOf(previous) + 1) % endpoints.size());
        isRunning = false;
        if (endpoint.equals(origin.endpoint()) || loop.isClosed()) {
            return;
        }
        if (scout == null) {
            scout = new Loop(options.withUser("", "").withLogger(null));
        }
        isRunning = true;
        scout.execute((visitor, begun) -> visitor.visit(endpoint, begun, hasLeader -> loop.execute((session, now) -> {
            if (hasLeader) {
                isRunning = false;
                session.moveTo(endpoint, origin, now);
            } else {
                greetAfter(endpoint, origin);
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
