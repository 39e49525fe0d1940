package zetcd.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static zetcd.client.ZetcdClient.await;

import java.time.Duration;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import zetcd.messages.Bytes;
import zetcd.messages.CompactionRequest;
import zetcd.messages.CompactionResponse;
import zetcd.messages.ErrorKind;
import zetcd.messages.Event;
import zetcd.messages.EventType;
import zetcd.messages.PutResponse;
import zetcd.messages.RangeResponse;
import zetcd.messages.TxnResponse;

/**
 * Integration tests against a real cluster. They write keys under java-test/. Run them with {@code mvn test
 * -Dzetcd.endpoints=tcp://127.0.0.1:2382}.
 */
@EnabledIfSystemProperty(named = "zetcd.endpoints", matches = ".+")
@Timeout(60)
@SuppressWarnings("try") // Some tests close early what would be closed later.
class ClusterTest {
    private static final String PREFIX = "java-test/";

    private ZetcdClient client;

    private static ClientOptions options() {
        return new ClientOptions(System.getProperty("zetcd.endpoints").split(",")).withTimeout(Duration.ofSeconds(30));
    }

    @BeforeEach
    void open() {
        client = new ZetcdClient(options());
        await(client.deletePrefix(PREFIX));
    }

    @AfterEach
    void close() {
        client.close();
    }

    @Test
    void keysAndTransactions() {
        await(client.put(PREFIX + "a", "1"));
        TxnResponse changed = await(client.transaction()
                .when(Condition.value(PREFIX + "a").is("1"), Condition.version(PREFIX + "b").is(0))
                .then(Requests.put(PREFIX + "b", "2"), Requests.get(PREFIX + "a"))
                .commit());
        assertTrue(changed.succeeded());
        assertInstanceOf(RangeResponse.class, changed.responses().get(1));
        RangeResponse found = await(client.getPrefix(PREFIX));
        assertEquals(List.of("1", "2"), found.kvs().stream().map(kv -> kv.value().toString()).toList());
        assertEquals(2, await(client.deletePrefix(PREFIX)).deleted());
        assertThrows(ZetcdException.class, () -> await(client.get("")));
    }

    @Test
    void watchTellsThePastAndTheFuture() {
        long first = await(client.put(PREFIX + "a", "1")).header().revision();
        await(client.delete(PREFIX + "a"));
        try (Watch watch = await(client.watch(Requests.watchPrefix(PREFIX).withStartRevision(first)))) {
            Iterator<Event> events = watch.iterator();
            assertEquals(EventType.PUT, events.next().type());
            assertEquals(EventType.DELETE, events.next().type());
            await(client.put(PREFIX + "b", "2"));
            assertEquals("2", events.next().kv().value().toString());
        }
        long last = await(client.put(PREFIX + "a", "3")).header().revision();
        await(client.call(new CompactionRequest(last), CompactionResponse.class));
        try (Watch late = await(client.watch(Requests.watch(PREFIX + "a").withStartRevision(first)))) {
            assertThrows(WatchCompactedException.class, () -> late.next());
        }
    }

    @Test
    void leasesEndTheirKeys() {
        try (Lease lease = await(client.lease(Duration.ofSeconds(10)))) {
            Bytes key = Bytes.of(PREFIX + "a");
            await(client.call(Requests.put(key, Bytes.EMPTY).withLease(lease.id()), PutResponse.class));
            lease.close();
            assertTrue(await(client.get(key)).kvs().isEmpty());
        }
    }

    @Test
    void locksHaveOneOwner() {
        try (Lease one = await(client.lease(Duration.ofSeconds(10)));
                Lease two = await(client.lease(Duration.ofSeconds(10)))) {
            Lock first = one.lock(PREFIX + "lock");
            long token = await(first.acquire());
            Lock second = two.lock(PREFIX + "lock");
            assertFalse(await(second.tryAcquire()));
            second.acquire().cancel(true);
            CompletableFuture<Long> waiting = second.acquire();
            assertFalse(waiting.isDone());
            first.close();
            assertTrue(await(waiting) > token);
            assertTrue(second.isHeld());
            // Closing a lease releases its lock and wakes the contender that is waiting for it.
            CompletableFuture<Long> third = one.lock(PREFIX + "lock").acquire();
            two.close();
            assertTrue(await(third) > 0);
        }
    }

    @Test
    void oneLeaseHoldsALockOnce() {
        Lease lease = await(client.lease(Duration.ofMinutes(10)));
        Lock first = lease.lock(PREFIX + "lock");
        Lock second = lease.lock(PREFIX + "lock");
        assertFalse(await(client.transaction().when(first.isOwner()).commit()).succeeded());
        assertEquals(await(first.acquire()), await(first.acquire()));
        assertEquals(first.fencingToken(), await(client.get(first.key())).kvs().getFirst().createRevision());
        assertFalse(await(second.tryAcquire()));
        CompletableFuture<Long> waiting = second.acquire();
        first.close();
        await(waiting);
        assertTrue(await(client.transaction().when(second.isOwner()).commit()).succeeded());
        CompletableFuture<Long> third = first.acquire();
        lease.close();
        assertEquals(ErrorKind.MUTEX_SESSION_EXPIRED, assertThrows(ZetcdException.class, () -> await(third)).kind());
        assertFalse(second.isHeld());
        second.close();
    }

    /** Starts an operation in a new thread, and returns its future once the operation has been submitted. */
    private static <T> CompletableFuture<T> inAnotherThread(Supplier<CompletableFuture<T>> operation) {
        return CompletableFuture.supplyAsync(operation, task -> new Thread(task).start()).join();
    }

    @Test
    void threadsThatShareALockTakeTurns() {
        try (Lease lease = await(client.lease(Duration.ofMinutes(10)))) {
            Lock shared = lease.lock(PREFIX + "lock");
            long token = await(shared.acquire());
            assertFalse(await(inAnotherThread(shared::tryAcquire)));
            assertTrue(inAnotherThread(shared::acquire).cancel(true));
            CompletableFuture<Long> waiting = inAnotherThread(shared::acquire);
            assertEquals(token, await(shared.acquire()));
            assertFalse(waiting.isDone());
            await(inAnotherThread(shared::release));
            assertTrue(await(waiting) > token);
            assertFalse(await(shared.tryAcquire()));
            shared.close();
            assertTrue(await(client.getPrefix(PREFIX)).kvs().isEmpty());
        }
    }

    @Test
    void threadsThatShareAnElectionTakeTurns() {
        try (Lease lease = await(client.lease(Duration.ofMinutes(10)))) {
            Election shared = lease.election(PREFIX + "leader");
            long token = await(shared.campaign("a").thenCompose(_ -> shared.campaign("b")));
            CompletableFuture<Long> waiting = inAnotherThread(() -> shared.campaign("c"));
            assertEquals("b", await(shared.leader()).orElseThrow().value().toString());
            await(shared.resign());
            assertTrue(await(waiting) > token);
        }
    }

    @Test
    void leasesAndLocksNeedNoExecutor() throws Exception {
        AtomicBoolean isStuck = new AtomicBoolean();
        ClientOptions options = options().withExecutor(task -> {
            if (!isStuck.get()) {
                task.run();
            }
        });
        try (ZetcdClient busy = new ZetcdClient(options);
                Watch watch = await(client.watchPrefix(PREFIX));
                Lease lease = await(busy.lease(Duration.ofSeconds(8)))) {
            isStuck.set(true);
            lease.lock(PREFIX + "lock").acquire();
            assertEquals(EventType.PUT, watch.iterator().next().type());
            // Because the lease is being renewed, a key that is written later with the same TTL expires first.
            await(client.put(Bytes.of(PREFIX + "clock"), Bytes.EMPTY, lease.ttl()));
            watch.iterator().next();
            assertEquals(PREFIX + "clock", watch.iterator().next().kv().key().toString());
            assertFalse(lease.isLost());
        }
    }

    @Test
    void observersSeeEachLeaderAndValue() throws Exception {
        try (Lease one = await(client.lease(Duration.ofMinutes(10)));
                Lease two = await(client.lease(Duration.ofMinutes(10)));
                Leaders leaders = client.observe(PREFIX + "leader")) {
            assertNull(leaders.next(Duration.ZERO));
            Election first = one.election(PREFIX + "leader");
            await(first.campaign("a"));
            await(first.campaign("b"));
            CompletableFuture<Long> second = two.election(PREFIX + "leader").campaign("c");
            await(first.resign());
            await(second);
            for (String value : List.of("a", "b", "c")) {
                assertEquals(value, leaders.next().value().toString());
            }
            leaders.close();
            assertNull(leaders.next());
        }
    }

    @Test
    void electionsHaveOneLeader() {
        try (Lease lease = await(client.lease(Duration.ofSeconds(10)))) {
            Election election = lease.election(PREFIX + "leader");
            assertThrows(ZetcdException.class, () -> await(election.proclaim("x")));
            assertTrue(await(election.campaign("here")) > 0);
            await(election.proclaim("there"));
            assertEquals("there", await(election.leader()).orElseThrow().value().toString());
            await(election.resign());
            assertTrue(await(election.leader()).isEmpty());
        }
    }
}
