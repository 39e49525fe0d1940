package zetcd.client;

import java.util.Arrays;
import java.util.Set;

/** Recognizes that the job which acquired a lock is over. The lock may still be in use by code that it started. */
final class Jobs {
    /** The methods in which the threads of the JDK's pools wait for work. */
    private static final Set<String> IDLE =
            Set.of("java.util.concurrent.ThreadPoolExecutor.getTask", "java.util.concurrent.ForkJoinPool.awaitWork");

    private Jobs() {
    }

    /** Returns whether the thread has terminated or is idle in a pool. */
    static boolean hasEnded(Thread thread) {
        return !thread.isAlive() || Arrays.stream(thread.getStackTrace())
                .anyMatch(frame -> IDLE.contains(frame.getClassName() + "." + frame.getMethodName()));
    }
}
