package zetcd.client;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import zetcd.messages.ErrorKind;
import zetcd.messages.Frame;
import zetcd.messages.WatchCloseRequest;
import zetcd.messages.WatchCredit;
import zetcd.messages.WatchProgressRequest;
import zetcd.messages.WatchResponse;

/** Manages a session's watches. Each watch has its own stream, so a slow reader does not block other watches. */
final class Watches {
    private static final long PROGRESS_INTERVAL = TimeUnit.SECONDS.toNanos(5);

    private final Session session;
    private final Set<Watch> all = new LinkedHashSet<>();
    private final Map<Long, Watch> streams = new HashMap<>();
    private long progressAt = Session.NEVER;

    Watches(Session session) {
        this.session = session;
    }

    boolean isEmpty() {
        return all.isEmpty();
    }

    void add(Watch watch, long now) {
        progressAt = Math.min(progressAt, now + PROGRESS_INTERVAL);
        all.add(watch);
        session.want(now);
        tend(watch);
    }

    long wakeAt() {
        return progressAt;
    }

    /**
     * Requests progress notifications for idle watches. Without these, a compaction would cause idle watches to fail at
     * the next reconnect.
     */
    void handleTimer(long now) {
        if (now < progressAt) {
            return;
        }
        progressAt = all.isEmpty() ? Session.NEVER : now + PROGRESS_INTERVAL;
        streams.forEach((id, watch) -> {
            if (watch.isIdle()) {
                session.send(Frame.encode(Frame.WATCH, id, 0, new WatchProgressRequest(id).toBytes()));
            }
        });
    }

    /** Opens a stream for every watch that does not have one. */
    void open() {
        List.copyOf(all).forEach(this::tend);
    }

    /**
     * Opens a stream for the watch or grants the member more credit, if enough of the watch's updates have been read.
     */
    void tend(Watch watch) {
        if (!all.contains(watch)) {
            return;
        }
        if (session.isReady() && watch.canOpen()) {
            long id = session.nextId();
            streams.put(id, watch);
            session.send(Frame.encode(Frame.WATCH, id, 0, watch.open(id).toBytes()));
        }
        WatchCredit credit = watch.credit();
        if (credit != null) {
            session.send(Frame.encode(Frame.CREDIT, credit.streamId(), 0, credit.toBytes()));
        }
    }

    void receive(Frame frame, long now) {
        Watch watch = streams.get(frame.requestId());
        if (watch == null) {
            return; // Closed meanwhile.
        }
        WatchResponse response = frame.body(WatchResponse.class);
        if (!watch.receive(response, frame.bodySize(), session.options.answerBytesMax())) {
            String reason = "a watch response before number " + response.sequence() + " was lost";
            session.end(new NotConnectedException(reason), now, false);
            return;
        }
        session.route.works();
        if (response.canceled()) {
            ended(watch, frame.requestId(), Watch.reason(response), now);
        } else {
            tend(watch);
        }
    }

    /** Handles an error response on a watch stream. Returns false if no stream has this id. */
    boolean refused(long id, ZetcdException error, long now) {
        Watch watch = streams.remove(id);
        if (watch == null) {
            return false;
        }
        ended(watch, id, error, now);
        return true;
    }

    private void ended(Watch watch, long id, ZetcdException error, long now) {
        if (session.login.mends(error, watch.countRefusal())) {
            closeStream(watch);
            session.logInAfter(id, now);
            tend(watch);
        } else {
            watch.fail(error);
            close(watch);
            if (error.kind() == ErrorKind.NO_LEADER) {
                session.moveOn(error, now);
            }
        }
    }

    void close(Watch watch) {
        all.remove(watch);
        closeStream(watch);
    }

    private void closeStream(Watch watch) {
        long id = watch.streamId();
        if (streams.remove(id) != null) {
            session.send(Frame.encode(Frame.WATCH, id, 0, new WatchCloseRequest(id).toBytes()));
        }
        watch.suspend();
    }

    /** Suspends all watches after the session has ended. */
    void suspend() {
        streams.clear();
        all.forEach(Watch::suspend);
    }

    /** Fails all watches with the given error. */
    void fail(ZetcdException error) {
        List<Watch> ended = new ArrayList<>(all);
        all.clear();
        streams.clear();
        ended.forEach(each -> each.fail(error));
    }
}
