package zetcd.client;

import java.util.concurrent.Executor;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinWorkerThread;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The threads shared by all clients. They do not depend on any pool that other application code could saturate. */
final class Threads {
    /** The default executor for callbacks attached to a client's futures, used unless the user specifies another. */
    static final Executor CALLBACKS = new ForkJoinPool(
            Math.max(4, Runtime.getRuntime().availableProcessors()), Threads::callbackThread, null, true);

    private static final ScheduledThreadPoolExecutor TIMER =
            new ScheduledThreadPoolExecutor(1, task -> daemon("zetcd-timer", task));

    static {
        TIMER.setRemoveOnCancelPolicy(true);
        TIMER.setKeepAliveTime(1, TimeUnit.MINUTES);
        TIMER.allowCoreThreadTimeOut(true);
    }

    private Threads() {}

    private static ForkJoinWorkerThread callbackThread(ForkJoinPool pool) {
        ForkJoinWorkerThread thread = ForkJoinPool.defaultForkJoinWorkerThreadFactory.newThread(pool);
        thread.setName("zetcd-callback");
        return thread;
    }

    /** Returns an unstarted daemon thread, which does not prevent the program from exiting. */
    static Thread daemon(String name, Runnable task) {
        Thread thread = new Thread(task, name);
        thread.setDaemon(true);
        return thread;
    }

    /** Schedules a task to run after the given delay in nanoseconds. The task must not block. */
    static Future<?> after(long nanos, Runnable task) {
        return TIMER.schedule(task, nanos, TimeUnit.NANOSECONDS);
    }
}
