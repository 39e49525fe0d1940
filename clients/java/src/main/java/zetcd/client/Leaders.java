package zetcd.client;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.ExecutionException;
import zetcd.messages.Bytes;
import zetcd.messages.Event;
import zetcd.messages.EventType;
import zetcd.messages.KeyValue;
import zetcd.messages.RangeResponse;
import zetcd.messages.WatchCreateRequest;
import zetcd.messages.WatchFilter;

/**
 * Reports the key of an election's current leader, and reports it again whenever the leader or its value changes.
 * Use {@link ZetcdClient#observe} to create an instance. Only one thread may read from an instance at a time, but
 * any thread may close it.
 */
public final class Leaders implements AutoCloseable {
    private static final Duration FOR_EVER = Duration.ofDays(100 * 365);

    private final ZetcdClient client;
    private final Bytes name;
    private final Deque<Event> unread = new ArrayDeque<>();
    /**
     * The watch on the leader's key, or on all candidate keys while there is no leader. Null if the leader needs to be
     * looked up.
     */
    private volatile Watch watch;
    private volatile boolean isClosed;
    private boolean hasLeader;
    /** The mod revision of the most recently returned key. */
    private long returned;

    Leaders(ZetcdClient client, Bytes name) {
        this.client = client;
        this.name = name;
    }

    /**
     * Waits for a new leader or for a change in the leader's value. Returns null once this observer is closed.
     *
     * @throws ZetcdException if the cluster does not respond; the next call will try again
     */
    public KeyValue next() throws InterruptedException {
        return next(FOR_EVER);
    }

    /**
     * Waits for a new leader or for a change in the leader's value. Returns null if the timeout expires.
     *
     * @throws ZetcdException if the cluster does not respond; the next call will try again
     */
    public KeyValue next(Duration patience) throws InterruptedException {
        long end = System.nanoTime() + patience.toNanos();
        while (!isClosed) {
            if (watch != null && unread.isEmpty() && !read(Duration.ofNanos(end - System.nanoTime()))) {
                return null;
            }
            KeyValue leader = watch == null ? findLeader() : take();
            if (leader != null && leader.modRevision() != returned) {
                returned = leader.modRevision();
                return leader;
            }
        }
        return null;
    }

    /** Waits for a watch update. Returns false if none arrives before the timeout. */
    private boolean read(Duration patience) throws InterruptedException {
        try {
            WatchUpdate update = watch.next(patience);
            unread.addAll(update == null ? List.of() : update.events());
            return update != null;
        } catch (WatchCompactedException _) {
            stopWatching();
            return true;
        } catch (ZetcdException error) {
            stopWatching();
            throw error;
        }
    }

    private KeyValue findLeader() throws InterruptedException {
        RangeResponse found;
        try {
            found = client.ask(Contest.oldest(name), RangeResponse.class).get();
        } catch (ExecutionException failed) {
            throw (ZetcdException) failed.getCause();
        }
        KeyValue leader = found.kvs().isEmpty() ? null : found.kvs().getFirst();
        follow(leader, found.header().revision());
        return leader;
    }

    private KeyValue take() {
        Event event = unread.poll();
        if (event == null) {
            return null;
        }
        if (event.type() == EventType.DELETE) {
            stopWatching();
            return null;
        }
        if (!hasLeader) {
            follow(event.kv(), event.kv().modRevision());
        }
        return event.kv();
    }

    /**
     * Watches the leader's key for changes after the given revision. If there is no leader, watches all candidate keys
     * instead.
     */
    private void follow(KeyValue leader, long revision) {
        stopWatching();
        hasLeader = leader != null;
        WatchCreateRequest request = hasLeader
                ? Requests.watch(leader.key())
                : Requests.watchPrefix(Contest.prefix(name)).withFilters(List.of(WatchFilter.NODELETE));
        watch = client.loop.watch(request.withStartRevision(revision + 1), client.timeoutNanos(), Runnable::run);
        if (isClosed) {
            watch.close();
        }
    }

    private void stopWatching() {
        if (watch != null) {
            watch.close();
        }
        watch = null;
        unread.clear();
    }

    /** Stops observing. */
    @Override
    public void close() {
        isClosed = true;
        Watch last = watch;
        if (last != null) {
            last.close();
        }
    }
}
