package zetcd.client;

import java.util.Map;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.random.RandomGenerator;
import zetcd.messages.ErrorKind;
import zetcd.messages.Request;
import zetcd.messages.Response;
import zetcd.messages.WatchCreateRequest;

/**
 * The client's event loop thread, which has exclusive access to the session and its socket. The lease and lock logic
 * also runs on this thread.
 */
final class Loop implements AutoCloseable {
    /** The maximum number of frames to process before yielding to other work. */
    private static final int FRAMES_MAX = 1000;
    private static final long POLL_MILLIS_MAX = 60_000;
    private static final long ERROR_PAUSE_NANOS = TimeUnit.MILLISECONDS.toNanos(10);

    /** A task that runs on the client's thread. */
    interface Task {
        void run(Session session, long now);
    }

    /**
     * Runs callbacks on the user's executor. If that executor rejects a callback, the client's thread runs it instead
     * so that no caller waits forever.
     */
    final Executor callbacks;
    final Log log;
    /** The locks and elections whose foreign keys have been reported. */
    final Map<String, Boolean> blockedNames = Recent.map();

    private final ClientOptions options;
    private final Session session;
    private final Transport transport;
    private final Search search;
    private final Queue<Task> tasks = new ConcurrentLinkedQueue<>();
    private final AtomicInteger callsCount = new AtomicInteger();
    private final long start = System.nanoTime();
    private final Thread thread = Threads.daemon("zetcd-client", this::serve);
    private volatile boolean isClosing;
    /** Whether the client's thread has stopped accepting tasks. */
    private volatile boolean isOver;

    Loop(ClientOptions options) {
        this.options = options;
        this.log = new Log(options.logger());
        this.callbacks = task -> {
            try {
                options.executor().execute(task);
            } catch (RuntimeException _) {
                task.run();
            }
        };
        this.session = new Session(options, RandomGenerator.getDefault());
        this.transport = new Transport(options, this);
        this.search = new Search(options, this);
        thread.start();
    }

    private long now() {
        return System.nanoTime() - start;
    }

    // --- for any thread -----------------------------------------------------------------------

    /** Queues a task to run on the client's thread. */
    void execute(Task task) {
        tasks.add(task);
        if (isOver) {
            runTasks();
        } else if (Thread.currentThread() != thread) {
            transport.wake();
        }
    }

    void run(Runnable task) {
        execute((_, _) -> task.run());
    }

    /** Schedules a task to run on the client's thread after the given delay in nanoseconds. */
    Future<?> after(long nanos, Runnable task) {
        return Threads.after(nanos, () -> run(task));
    }

    boolean isClosed() {
        return isClosing;
    }

    boolean hasFence() {
        return session.fence.isAvailable;
    }

    /** Must be called on the client's thread. */
    boolean hasUnfencedWrite() {
        return session.fence.hasUnfencedWrite;
    }

    /** Sends a request on behalf of the user. Callbacks attached to the returned future never block the client. */
    <R extends Response> CompletableFuture<R> call(Request request, Class<R> type, long nanos) {
        Pending<R> pending = new Pending<>(request, type, nanos, callbacks);
        if (callsCount.incrementAndGet() > options.callsMax()) {
            callsCount.decrementAndGet();
            String detail = "this client has " + options.callsMax() + " unanswered calls";
            return CompletableFuture.failedFuture(
                    new ZetcdException(ErrorKind.REQUEST_TOO_MANY_REQUESTS, 8, Retry.SAFE, detail));
        }
        pending.outcome.whenComplete((_, _) -> callsCount.decrementAndGet());
        return pending.submit();
    }

    /**
     * Sends an internal request. The future completes on the client's thread, so it cannot be delayed by the user's
     * calls or executor.
     */
    <R extends Response> CompletableFuture<R> ask(Request request, Class<R> type, long nanos) {
        return new Pending<>(request, type, nanos, this::run).submit();
    }

    /** Links a call to the future that is returned to the caller. */
    private final class Pending<R extends Response> {
        private final Outcome<R> outcome = new Outcome<>(this::cancel);
        private final Call<R> call;

        Pending(Request request, Class<R> type, long nanos, Executor executor) {
            this.call = new Call<>(request, type, now() + nanos,
                    (response, error) -> executor.execute(() -> outcome.settle(response, error)));
        }

        CompletableFuture<R> submit() {
            execute((session, now) -> session.calls.submit(call, now));
            return outcome;
        }

        private void cancel() {
            execute((session, now) -> session.calls.cancel(call, now));
        }
    }

    /**
     * Starts a watch, which fails if no member creates it before the timeout. The watch's futures complete on the given
     * executor.
     */
    Watch watch(WatchCreateRequest request, long nanos, Executor executor) {
        Watch watch = new Watch(request, this, executor);
        execute((session, now) -> session.watches.add(watch, now));
        Future<?> timer = after(nanos, () -> watch.failUnlessCreated(session.obstacle()));
        watch.opened.whenComplete((_, error) -> {
            timer.cancel(false);
            if (error != null) {
                watch.close();
            }
        });
        return watch;
    }

    /** Stops the client's thread and fails all pending operations. */
    @Override
    public void close() {
        isClosing = true;
        transport.wake();
        boolean isInterrupted = false;
        while (thread.isAlive() && Thread.currentThread() != thread) {
            try {
                thread.join();
            } catch (InterruptedException _) {
                isInterrupted = true;
            }
        }
        if (isInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    // --- the thread ---------------------------------------------------------------------------

    private void serve() {
        try {
            while (!isClosing) {
                tryTurn();
            }
        } finally {
            synchronized (session) {
                session.close();
            }
            isOver = true;
            runTasks();
            flush();
            transport.close();
            search.close();
        }
    }

    /** Runs one event loop iteration. An unexpected exception closes the connection but leaves the client running. */
    private void tryTurn() {
        try {
            turn();
        } catch (RuntimeException error) {
            session.end(new NotConnectedException("unexpected: " + error), now(), true);
            LockSupport.parkNanos(ERROR_PAUSE_NANOS);
        }
    }

    private void turn() {
        long wakeAt = session.wakeAt();
        long millis = wakeAt == Session.NEVER ? POLL_MILLIS_MAX : TimeUnit.NANOSECONDS.toMillis(wakeAt - now()) + 1;
        transport.poll(tasks.isEmpty() ? Math.clamp(millis, 0, POLL_MILLIS_MAX) : 0);
        long now = now();
        // Receive first, so that frames that arrived before the connection was closed are still processed.
        receive(now);
        if (session.redirected != null) {
            Session.Connection origin = session.redirected;
            session.redirected = null;
            search.begin(origin, session.route.others());
        }
        session.turn(now);
        runTasks();
        if (now >= session.wakeAt()) {
            session.handleTimer(now);
        }
        session.fence.tend(now());
        flush();
    }

    private void receive(long now) {
        Session.Connection connection = session.connection;
        for (int i = 0; i < FRAMES_MAX && session.connection == connection; i++) {
            byte[] frame = transport.receive();
            if (frame == null) {
                break;
            }
            session.receive(frame, now);
        }
    }

    /**
     * Handles a lost connection. Any frames that arrived since the last read are processed first, because one of them
     * may be GOAWAY.
     */
    void lose(long number, Loss loss) {
        execute((session, now) -> {
            if (session.connection != null && session.connection.number() == number) {
                receive(now);
                session.lost(number, loss, now);
            }
        });
    }

    private void runTasks() {
        synchronized (session) {
            for (Task task = tasks.poll(); task != null; task = tasks.poll()) {
                // Read the clock again, because the call may have been created after this iteration began. A stale
                // time would extend its deadline.
                task.run(session, now());
            }
        }
    }

    /** Opens the connection that the session has requested and sends the queued frames. */
    private void flush() {
        transport.open(session.connection);
        while (!session.outbox.isEmpty() && transport.isOpen()) {
            if (!transport.send(session.outbox.remove())) {
                session.lost(session.connection.number(), new Loss("the member does not read"), now());
                transport.open(session.connection);
            }
        }
    }
}
