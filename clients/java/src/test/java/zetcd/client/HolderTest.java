package zetcd.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static zetcd.client.ZetcdClient.await;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;

/** Tests repeated acquisitions and periodic jobs against a real cluster. */
@EnabledIfSystemProperty(named = "zetcd.endpoints", matches = ".+")
@Timeout(60)
class HolderTest {
    private static final String NAME = "java-test/holder";

    private final Lines log = new Lines(new LinkedBlockingQueue<>());
    private final ZetcdClient client = new ZetcdClient(
            new ClientOptions(System.getProperty("zetcd.endpoints").split(","))
                    .withTimeout(Duration.ofSeconds(30))
                    .withLogger(log));
    private final Lease lease = await(client.lease(Duration.ofMinutes(10)));
    private final Lease other = await(client.lease(Duration.ofMinutes(10)));
    private final Lock lock = lease.lock(NAME);
    private final Lock rival = other.lock(NAME);
    private final ScheduledExecutorService pool = Executors.newScheduledThreadPool(4);

    @AfterEach
    void close() {
        pool.shutdownNow();
        lease.close();
        other.close();
        client.close();
    }

    private List<String> warnings() {
        return log.lines().stream().filter(line -> line.startsWith("WARNING") && line.contains(NAME)).toList();
    }

    /** Runs the job periodically until it returns true. */
    private void repeatUntil(BooleanSupplier job) throws Exception {
        CompletableFuture<Void> done = new CompletableFuture<>();
        pool.scheduleWithFixedDelay(() -> {
            if (!done.isDone() && job.getAsBoolean()) {
                done.complete(null);
            }
        }, 0, 5, TimeUnit.MILLISECONDS);
        done.get();
    }

    private boolean leads() {
        if (lock.isHeld() && await(client.get(lock.key())).count() == 0) {
            lock.close();
        }
        if (lock.isHeld() || await(lock.tryAcquire())) {
            return true;
        }
        return false;
    }

    @Test
    void aHolderWhoseKeyWasDeletedCompetesAgain() {
        await(lock.acquire());
        await(client.deletePrefix(NAME));
        long token = await(rival.acquire());
        assertFalse(await(lock.tryAcquire()));
        assertFalse(lock.isHeld());
        await(client.deletePrefix(NAME));
        assertTrue(await(rival.acquire()) > token);
    }

    @Test
    void aKeyOfNoContenderBlocksALockAndIsNamedOnce() {
        await(lock.acquire());
        assertFalse(await(rival.tryAcquire()));
        await(client.put(NAME + "/host-1", "ready"));
        lock.close();
        assertFalse(await(rival.tryAcquire()));
        assertFalse(await(rival.tryAcquire()));
        await(client.deletePrefix(NAME));
        assertEquals(1, warnings().size());
        assertTrue(warnings().getFirst().contains(NAME + "/host-1"));
    }

    @Test
    void aLeaderWhoseKeyWasDeletedIsElectedAgain() {
        Election election = lease.election(NAME);
        long token = await(election.campaign("first"));
        await(client.deletePrefix(NAME));
        assertTrue(await(election.campaign("again")) > token);
        assertEquals("again", await(election.leader()).orElseThrow().value().toString());
    }

    @Test
    void aHoldWithoutItsThreadAndKeyExcludesOthersUntilItIsReleased() throws Exception {
        Thread thread = new Thread(() -> await(lock.acquire()));
        thread.start();
        thread.join();
        await(client.deletePrefix(NAME));
        assertFalse(await(lock.tryAcquire()));
        CompletableFuture<Long> next = lock.acquire();
        await(lock.release());
        await(next);
        assertFalse(await(rival.tryAcquire()));
    }

    @Test
    void ordinaryContentionLogsNothing() throws Exception {
        lease.forgottenNanos = 0;
        for (int hold = 0; hold < 2; hold++) {
            await(lock.acquire());
            assertFalse(pool.submit(() -> await(lock.tryAcquire())).get());
            assertFalse(await(rival.tryAcquire()));
            assertTrue(await(lock.tryAcquire()));
            await(lock.release());
        }
        assertEquals(List.of(), warnings());
    }

    @Test
    void aJobThatFirstRanInlineIsReportedEvenWithNewObjects() throws Exception {
        lease.forgottenNanos = 0;
        await(lock.acquire());
        repeatUntil(() -> !await(lease.lock(NAME).tryAcquire()) && !warnings().isEmpty());
        assertFalse(await(lease.lock(NAME).tryAcquire()));
        assertEquals(1, warnings().size());
    }

    @Test
    void aLongWaitIsReported() throws Exception {
        lease.forgottenNanos = 0;
        await(lock.acquire());
        CompletableFuture<Long> waiter = lease.lock(NAME).acquire();
        repeatUntil(() -> !warnings().isEmpty());
        assertFalse(waiter.isDone());
    }

    @Test
    void aRefusedPeriodicJobLogsOneWarningWithTheDocumentedLine() throws Exception {
        lease.forgottenNanos = 0;
        repeatUntil(() -> !await(lock.tryAcquire()) && !warnings().isEmpty());
        repeatUntil(() -> !await(lock.tryAcquire()));
        assertEquals(1, warnings().size());
        String[] parts = warnings().getFirst().split("`");
        for (String file : List.of("README.md", "src/test/java/zetcd/client/HolderTest.java")) {
            String text = Files.readString(Path.of(file)).replaceAll("\\s+", " ");
            assertTrue(text.contains(parts[1]) && text.contains(parts[3]), file);
        }
    }

    @Test
    void theDocumentedLineWorksOnEveryThreadUntilARivalLeads() throws Exception {
        Set<Thread> workers = ConcurrentHashMap.newKeySet();
        repeatUntil(() -> !leads() || workers.add(Thread.currentThread()) && workers.size() == 2);
        assertEquals(2, workers.size());
        assertEquals(List.of(), warnings());
        await(client.deletePrefix(NAME));
        await(rival.acquire());
        assertFalse(pool.submit(this::leads).get());
        rival.close();
        repeatUntil(this::leads);
    }
}
