package zetcd.client;

import java.util.List;
import zetcd.messages.Event;

/**
 * A batch of events delivered by a watch.
 *
 * @param revision the revision up to which all events have been delivered
 * @param events the events in revision order, or an empty list for a progress notification
 */
public record WatchUpdate(long revision, List<Event> events) {
    /** Makes an immutable copy of the event list. */
    public WatchUpdate {
        events = List.copyOf(events);
    }
}
