package zetcd.client;

import java.util.concurrent.TimeUnit;
import java.util.random.RandomGenerator;

/**
 * Computes exponential backoff delays in nanoseconds. The delay doubles with each attempt, and half of it is
 * randomized.
 */
record Pause(long firstMillis, long longestMillis) {
    long after(int attempts, RandomGenerator random) {
        long millis = Math.min(firstMillis << Math.min(attempts, 20), longestMillis);
        return (long) (TimeUnit.MILLISECONDS.toNanos(millis) * (0.5 + 0.5 * random.nextDouble()));
    }
}
