package zetcd.client;

import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.random.RandomGenerator;
import zetcd.messages.ErrorKind;
import zetcd.messages.Request;
import zetcd.messages.Response;

/** The thread of a client: it alone touches the session and its socket. */
final class Loop implements AutoCloseable {
    /** Frames taken at once, before other work has its turn. */
    private static final int FRAMES_MAX = 1000;
    private static final long POLL_MILLIS_MAX = 60_000;
    private static final long ERROR_PAUSE_NANOS = TimeUnit.MILLISECONDS.toNanos(10);

    /** Something to do on the thread. */
    interface Task {
        void run(Session session, long now);
    }

    private final ClientOptions options;
    /** The user's, unless it takes no more work: then the client's thread does it, and nobody waits for ever. */
    private final Executor executor;
    private final Session session;
    private final Transport transport;
    private final Queue<Task> tasks = new ConcurrentLinkedQueue<>();
    private final AtomicInteger callsCount = new AtomicInteger();
    private final long start = System.nanoTime();
    private final Thread thread = new Thread(this::run, "zetcd-client");
    private volatile boolean isClosing;
    /** The thread takes no tasks any more. */
    private volatile boolean isOver;

    Loop(ClientOptions options) {
        this.options = options;
        this.executor = task -> {
            try {
                options.executor().execute(task);
            } catch (RejectedExecutionException full) {
                task.run();
            }
        };
        this.session = new Session(options, RandomGenerator.getDefault());
        this.transport = new Transport(
                options, (number, reason) -> execute((session, now) -> session.lost(number, reason, now)));
        thread.setDaemon(true);
        thread.start();
    }

    private long now() {
        return System.nanoTime() - start;
    }

    // --- for any thread -----------------------------------------------------------------------

    /** Does something on the thread, soon. */
    void execute(Task task) {
        tasks.add(task);
        if (isOver) {
            runTasks();
        } else if (Thread.currentThread() != thread) {
            transport.wake();
        }
    }

    /** Completes a future where the user wants it; what hangs on it never holds up the client. */
    <T> void complete(CompletableFuture<T> future, T value) {
        executor.execute(() -> future.complete(value));
    }

    void fail(CompletableFuture<?> future, ZetcdException error) {
        executor.execute(() -> future.completeExceptionally(error));
    }

    <R extends Response> CompletableFuture<R> call(Request request, Class<R> type, long nanos) {
        Call<R> call = new Call<>(request, type, now() + nanos, executor);
        if (callsCount.incrementAndGet() > options.callsMax()) {
            callsCount.decrementAndGet();
            String detail = "this client has " + options.callsMax() + " unanswered calls";
            return CompletableFuture.failedFuture(
                    new ZetcdException(ErrorKind.REQUEST_TOO_MANY_REQUESTS, 8, Retry.SAFE, detail));
        }
        call.future.whenComplete((response, error) -> {
            callsCount.decrementAndGet();
            if (call.future.isCancelled()) {
                execute((session, now) -> session.calls.cancel(call, now));
            }
        });
        execute((session, now) -> session.calls.submit(call, now));
        return call.future;
    }

    /** Ends the thread and everything that waits. */
    @Override
    public void close() {
        isClosing = true;
        transport.wake();
        boolean isInterrupted = false;
        while (thread.isAlive() && Thread.currentThread() != thread) {
            try {
                thread.join();
            } catch (InterruptedException interrupted) {
                isInterrupted = true;
            }
        }
        if (isInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    // --- the thread ---------------------------------------------------------------------------

    private void run() {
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
        }
    }

    /** Whatever goes wrong ends the connection, not the client. */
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
        transport.poll(Math.max(0, Math.min(millis, POLL_MILLIS_MAX)));
        long now = now();
        // In this order: what arrived before the end of a connection counts.
        Session.Connection connection = session.connection;
        for (int i = 0; i < FRAMES_MAX && session.connection == connection; i++) {
            byte[] frame = transport.receive();
            if (frame == null) {
                break;
            }
            session.receive(frame, now);
        }
        session.turn(now);
        runTasks();
        if (now >= session.wakeAt()) {
            session.handleTimer(now);
        }
        flush();
    }

    private void runTasks() {
        synchronized (session) {
            for (Task task = tasks.poll(); task != null; task = tasks.poll()) {
                // A call can be younger than this turn. An older time would lengthen its deadline.
                task.run(session, now());
            }
        }
    }

    /** Does what the session asks for. */
    private void flush() {
        transport.open(session.connection);
        while (!session.outbox.isEmpty() && transport.isOpen()) {
            if (!transport.send(session.outbox.remove())) {
                session.lost(session.connection.number(), "the member does not read", now());
                transport.open(session.connection);
            }
        }
    }
}
