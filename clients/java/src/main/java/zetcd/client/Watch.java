package zetcd.client;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import zetcd.messages.ErrorKind;
import zetcd.messages.Event;
import zetcd.messages.MalformedException;
import zetcd.messages.WatchCreateRequest;
import zetcd.messages.WatchCredit;
import zetcd.messages.WatchResponse;

/**
 * Delivers every change to a key or range in order, with no gaps or duplicates, even if members fail.
 *
 * <p>To read from a watch, call {@link #next}, use the watch as an {@link Iterable} of events, or combine {@link
 * #ready} with {@link #poll}. If the reader falls behind, the backlog remains on the member instead of accumulating
 * in this process. Only one thread may read at a time.
 */
public final class Watch implements AutoCloseable, Iterable<Event> {
    private static final int CREDIT_MESSAGES = 1024;
    private static final int CREDIT_BYTES = 4 << 20;

    /** An unread update, together with the flow-control credit that it consumed. */
    private record Unread(long streamId, int messages, long bytes, WatchUpdate update) {}

    /** Completes once a member has created the watch. */
    final CompletableFuture<Watch> opened = new CompletableFuture<>();

    private final WatchCreateRequest request;
    private final Loop loop;
    /** The executor on which this watch's futures are completed. */
    private final Executor executor;
    private final Deque<Unread> queue = new ArrayDeque<>();
    /** The remaining events of an update that an iterator has partially consumed, and that update's revision. */
    private final Deque<Event> rest = new ArrayDeque<>();
    private long restRevision;
    /** Whether any events have arrived since the last call to {@link #isIdle}. */
    private boolean hasBroughtEvents;
    private CompletableFuture<Void> ready = new CompletableFuture<>();
    /** The error that terminated the watch. It is thrown once all earlier updates have been read. */
    private ZetcdException error;
    private boolean isClosed;
    /** The stream id, or 0 if the watch has no open stream in the current session. */
    private long streamId;
    private boolean isCreated;
    /** The first revision whose events have not all been queued yet. */
    private long nextRevision;
    private int refusals;
    private long expectedSequence;
    private final List<Event> fragments = new ArrayList<>();
    private int fragmentMessages;
    private long fragmentBytes;
    private long creditMessages;
    private long creditBytes;
    private long readMessages;
    private long readBytes;

    Watch(WatchCreateRequest request, Loop loop, Executor executor) {
        this.request = request;
        this.loop = loop;
        this.executor = executor;
        this.nextRevision = Math.max(request.startRevision(), 0);
    }

    // --- for the user -------------------------------------------------------------------------

    /**
     * Returns the next update, or null if there is none yet.
     *
     * @throws ZetcdException if the watch has failed and all earlier updates have been read
     */
    public WatchUpdate poll() {
        Unread next;
        boolean needsCare;
        synchronized (this) {
            if (!rest.isEmpty()) {
                WatchUpdate update = new WatchUpdate(restRevision, List.copyOf(rest));
                rest.clear();
                return update;
            }
            next = queue.poll();
            if (next == null) {
                if (error != null) {
                    throw error;
                }
                return null;
            }
            if (next.streamId == streamId) {
                read(next.messages, next.bytes);
            }
            needsCare = canOpen() || isCreditDue();
        }
        if (needsCare) {
            loop.execute((session, _) -> session.watches.tend(this));
        }
        return next.update;
    }

    /**
     * Returns a future that completes when {@link #poll} has an update or error to report, or when the watch is closed.
     * The future can safely be canceled.
     */
    public synchronized CompletableFuture<Void> ready() {
        if (hasNews()) {
            return CompletableFuture.completedFuture(null);
        }
        return ready.copy();
    }

    /**
     * Waits for the next update. Returns null if the timeout expires or the watch is closed.
     *
     * @throws ZetcdException if the watch has failed
     */
    public WatchUpdate next(Duration patience) throws InterruptedException {
        long end = System.nanoTime() + patience.toNanos();
        synchronized (this) {
            for (long left = patience.toNanos(); !hasNews() && left > 0; left = end - System.nanoTime()) {
                wait(left / 1_000_000, (int) (left % 1_000_000));
            }
        }
        return poll();
    }

    /**
     * Waits for the next update. Returns null if the watch is closed.
     *
     * @throws ZetcdException if the watch has failed
     */
    public WatchUpdate next() throws InterruptedException {
        synchronized (this) {
            while (!hasNews()) {
                wait();
            }
        }
        return poll();
    }

    /**
     * Returns a blocking iterator over the events. Iteration stops when the watch is closed or the thread is
     * interrupted. If you {@code break} out of a loop, the next read resumes with the following event.
     */
    @Override
    public Iterator<Event> iterator() {
        return new Iterator<>() {
            @Override
            public boolean hasNext() {
                try {
                    return awaitEvent();
                } catch (InterruptedException _) {
                    Thread.currentThread().interrupt();
                    return false;
                }
            }

            @Override
            public Event next() {
                if (!hasNext()) {
                    throw new NoSuchElementException();
                }
                synchronized (Watch.this) {
                    return rest.remove();
                }
            }
        };
    }

    /** Waits until {@link #rest} contains an event. Returns false if the watch is closed. */
    private boolean awaitEvent() throws InterruptedException {
        while (!hasRest()) {
            WatchUpdate update = next();
            if (update == null) {
                return false;
            }
            synchronized (this) {
                rest.addAll(update.events());
                restRevision = update.revision();
            }
        }
        return true;
    }

    private synchronized boolean hasRest() {
        return !rest.isEmpty();
    }

    /** Closes the watch. Updates that have already been received can still be read. */
    @Override
    public void close() {
        synchronized (this) {
            isClosed = true;
            notifyAll();
        }
        loop.execute((session, _) -> {
            session.watches.close(this);
            tell();
        });
    }

    private boolean hasNews() {
        return !rest.isEmpty() || !queue.isEmpty() || error != null || isClosed;
    }

    private synchronized void tell() {
        notifyAll();
        CompletableFuture<Void> news = ready;
        ready = new CompletableFuture<>();
        executor.execute(() -> news.complete(null));
    }

    // --- for the session ----------------------------------------------------------------------

    synchronized long streamId() {
        return streamId;
    }

    /** Returns whether the watch needs a stream and has few enough unread updates to open one with full credit. */
    synchronized boolean canOpen() {
        return streamId == 0 && !isClosed && error == null && queue.size() <= CREDIT_MESSAGES / 2;
    }

    /** Returns whether the watch has no unread updates and has received no events since this method was last called. */
    synchronized boolean isIdle() {
        boolean isIdle = isCreated && expectedSequence > 1 && !hasBroughtEvents && queue.isEmpty();
        hasBroughtEvents = false;
        return isIdle;
    }

    /** Starts a new stream and returns the create request to send. */
    synchronized WatchCreateRequest open(long id) {
        streamId = id;
        expectedSequence = 1;
        readMessages = readBytes = 0;
        creditMessages = CREDIT_MESSAGES;
        creditBytes = CREDIT_BYTES;
        // A watch for future changes has no fixed start revision until it has been created for the first time.
        return request.withStartRevision(isCreated ? nextRevision : request.startRevision()).withStreamId(id);
    }

    /**
     * Records that the stream has been lost. A partially received revision is discarded and will be sent again in full.
     */
    synchronized void suspend() {
        streamId = 0;
        clearFragments();
    }

    private void clearFragments() {
        fragments.clear();
        fragmentMessages = 0;
        fragmentBytes = 0;
    }

    /**
     * Processes a response. Returns false if an earlier response was lost.
     *
     * @throws MalformedException if the member exceeds its flow-control credit
     */
    synchronized boolean receive(WatchResponse response, int size, long bytesMax) {
        if (response.sequence() != expectedSequence) {
            return false;
        }
        expectedSequence++;
        creditMessages--;
        creditBytes -= size;
        // The member may exceed its credit in order to send all fragments of the last revision.
        if (creditMessages < -CREDIT_MESSAGES || creditBytes < -bytesMax) {
            throw new MalformedException("a watch sends more than it has credit for");
        }
        if (response.created() && !response.canceled()) {
            created(response.header().revision());
            read(1, size);
        } else if (!response.canceled()) {
            deliver(response, size);
        }
        return true;
    }

    private void created(long revision) {
        refusals = 0;
        if (!isCreated) {
            isCreated = true;
            nextRevision = nextRevision > 0 ? nextRevision : revision + 1;
            executor.execute(() -> opened.complete(this));
        }
    }

    private void deliver(WatchResponse response, int size) {
        fragments.addAll(response.events());
        fragmentMessages++;
        fragmentBytes += size;
        if (response.fragment()) {
            return;
        }
        long revision = response.header().revision();
        nextRevision = Math.max(nextRevision, revision + 1);
        hasBroughtEvents |= !fragments.isEmpty();
        if (fragments.isEmpty() && !request.progressNotify()) {
            read(fragmentMessages, fragmentBytes); // Only the client has asked for this progress.
        } else {
            queue.add(new Unread(streamId, fragmentMessages, fragmentBytes, new WatchUpdate(revision, fragments)));
            tell();
        }
        clearFragments();
    }

    /** Returns an exception that explains why the member canceled a watch. */
    static ZetcdException reason(WatchResponse response) {
        if (response.compactRevision() != 0) {
            return new WatchCompactedException(response.compactRevision());
        }
        String text = response.cancelReason().replaceFirst("^.* desc = ", "");
        ErrorKind kind = text.isEmpty() ? ErrorKind.WATCH_CANCELED : ErrorKind.of(0, text);
        return new ZetcdException(kind, text.isEmpty() ? kind.text() : text, 2, Retry.NEVER, "");
    }

    synchronized void failUnlessCreated(ZetcdException reason) {
        if (!isCreated) {
            fail(reason);
        }
    }

    /** Terminates the watch with an error. */
    synchronized void fail(ZetcdException reason) {
        if (error == null && !isClosed) {
            error = reason;
            executor.execute(() -> opened.completeExceptionally(reason));
            tell();
        }
    }

    /** Records a rejection, and returns the number of previous rejections since the watch was last created. */
    synchronized int countRefusal() {
        return refusals++;
    }

    private void read(int messages, long bytes) {
        readMessages += messages;
        readBytes += bytes;
    }

    private boolean isCreditDue() {
        return streamId != 0 && (readMessages >= CREDIT_MESSAGES / 2 || readBytes >= CREDIT_BYTES / 2);
    }

    /** Returns the credit to grant to the member, or null if none is due. */
    synchronized WatchCredit credit() {
        if (!isCreditDue() || error != null) {
            return null;
        }
        WatchCredit credit = new WatchCredit(streamId, readMessages, readBytes);
        creditMessages += readMessages;
        creditBytes += readBytes;
        readMessages = readBytes = 0;
        return credit;
    }
}
