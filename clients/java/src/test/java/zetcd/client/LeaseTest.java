package zetcd.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests that the loss of a lease is reported, however its renewal ends. */
@Timeout(60)
class LeaseTest {
    @Test
    void lossIsReportedOnceWhileTheClientsThreadIsBlocked() throws Exception {
        Lines log = new Lines(new LinkedBlockingQueue<>());
        Semaphore gate = new Semaphore(0);
        try (Gateway gateway = new Gateway((_, _) -> { });
                ZetcdClient client = new ZetcdClient(new ClientOptions(gateway.endpoint).withLogger(log))) {
            client.loop.run(gate::acquireUninterruptibly);
            try {
                new Lease(client, 1, 1, System.nanoTime()).lost().get();
            } finally {
                gate.release();
            }
        }
        assertEquals(1, log.lines().stream().filter(line -> line.contains("lease lost")).count());
    }

    @Test
    void lossIsReportedDespiteABrokenExecutorButClosingIsNot() throws Exception {
        try (Gateway gateway = new Gateway((_, _) -> { })) {
            ZetcdClient client = new ZetcdClient(new ClientOptions(gateway.endpoint).withExecutor(_ -> {
                throw new IllegalStateException("the executor has stopped");
            }));
            client.close();
            Lease closed = new Lease(client, 1, 600, System.nanoTime());
            closed.close();
            Lease lease = new Lease(client, 2, 1, System.nanoTime());
            lease.lost().get();
            assertTrue(lease.isLost());
            assertFalse(closed.lost().isDone());
        }
    }
}
