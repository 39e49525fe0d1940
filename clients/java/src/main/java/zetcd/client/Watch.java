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
 * Tells every change of some keys, in order, without a gap and without repetition, also when members die.
 *
 * <p>Read it with {@link #next}, as an {@link Iterable} of events, or with {@link #ready} and {@link #poll}.
 * What is not read waits at the member, not in this process. One thread reads at a time.
 */
public final class Watch implements AutoCloseable, Iterable<Event> {
    private static final int CREDIT_MESSAGES = 1024;
    private static final int CREDIT_BYTES = 4 << 20;

    /** An update that nobody has read, and the credit that it took. */
    private record Unread(long streamId, int messages, long bytes, WatchUpdate update) {}

    /** Completes once a member has it. */
    final CompletableFuture<Watch> opened = new CompletableFuture<>();

    private final WatchCreateRequest request;
    private final Loop loop;
    /** Completes its futures. */
    private final Executor executor;
    private final Deque<Unread> queue = new ArrayDeque<>();
    /** What an iterator has left of an update, and the revision of that update. */
    private final Deque<Event> rest = new ArrayDeque<>();
    private long restRevision;
    /** Whether events have come since {@link #isIdle} was last asked. */
    private boolean hasBroughtEvents;
    private CompletableFuture<Void> ready = new CompletableFuture<>();
    /** Ends the watch once everything before was read. */
    private ZetcdException error;
    private boolean isClosed;
    /** 0 = not open in the current session. */
    private long streamId;
    private boolean isCreated;
    /** The first revision of which not everything was put into the queue. */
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
     * @throws ZetcdException the watch has ended, and everything before was read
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
            loop.execute((session, now) -> session.watches.tend(this));
        }
        return next.update;
    }

    /** Returns a future that completes when {@link #poll} has something to say. It may be cancelled. */
    public synchronized CompletableFuture<Void> ready() {
        if (hasNews()) {
            return CompletableFuture.completedFuture(null);
        }
        return ready.copy();
    }

    /**
     * Waits for the next update; returns null if the time is over, or the watch is closed.
     *
     * @throws ZetcdException the watch has ended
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
     * Waits for the next update; returns null if the watch is closed.
     *
     * @throws ZetcdException the watch has ended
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
     * Iterates over the events, waiting for each. It ends when the watch is closed or the thread interrupted.
     * After a {@code break}, the next reader continues with the next event.
     */
    @Override
    public Iterator<Event> iterator() {
        return new Iterator<>() {
            @Override
            public boolean hasNext() {
                try {
                    return awaitEvent();
                } catch (InterruptedException interrupted) {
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

    /** Waits until {@link #rest} has an event; returns false if the watch is closed. */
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

    /** Ends the watch. What was not read can still be read. */
    @Override
    public void close() {
        synchronized (this) {
            isClosed = true;
            notifyAll();
        }
        loop.execute((session, now) -> {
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

    /** Whether it needs a stream, and so little is unread that the credit of a new one is due. */
    synchronized boolean canOpen() {
        return streamId == 0 && !isClosed && error == null && queue.size() <= CREDIT_MESSAGES / 2;
    }

    /** Whether it has nothing unread, and has brought no event since the last question. */
    synchronized boolean isIdle() {
        boolean isIdle = isCreated && expectedSequence > 1 && !hasBroughtEvents && queue.isEmpty();
        hasBroughtEvents = false;
        return isIdle;
    }

    boolean needsLeader() {
        return request.needLeader();
    }

    /** Begins a stream; returns what to send. */
    synchronized WatchCreateRequest open(long id) {
        streamId = id;
        expectedSequence = 1;
        readMessages = readBytes = 0;
        creditMessages = CREDIT_MESSAGES;
        creditBytes = CREDIT_BYTES;
        // Until it was created once, "from now on" means the moment of its creation.
        return request.withStartRevision(isCreated ? nextRevision : request.startRevision()).withStreamId(id);
    }

    /** Notes that the stream is gone; of an incomplete revision everything will come again. */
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
     * Takes a response; returns false if one before it was lost.
     *
     * @throws MalformedException the member sends more than it may
     */
    synchronized boolean receive(WatchResponse response, int size, long bytesMax) {
        if (response.sequence() != expectedSequence) {
            return false;
        }
        expectedSequence++;
        creditMessages--;
        creditBytes -= size;
        // The last revision may overdraw the credit, by all its fragments.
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

    /** Returns why a member has ended a watch. */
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

    /** Ends it with an error. */
    synchronized void fail(ZetcdException reason) {
        if (error == null && !isClosed) {
            error = reason;
            executor.execute(() -> opened.completeExceptionally(reason));
            tell();
        }
    }

    /** Returns how often it was refused before, since it was created last. */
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

    /** Returns the credit to grant now, or null. */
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
