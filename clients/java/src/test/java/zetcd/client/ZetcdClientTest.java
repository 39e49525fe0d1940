package zetcd.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static zetcd.client.ZetcdClient.await;

import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.zeromq.ZMQ;
import zetcd.messages.AuthenticateRequest;
import zetcd.messages.AuthenticateResponse;
import zetcd.messages.Bytes;
import zetcd.messages.ErrorKind;
import zetcd.messages.FenceRequest;
import zetcd.messages.Frame;
import zetcd.messages.PutRequest;
import zetcd.messages.PutResponse;
import zetcd.messages.RangeResponse;
import zetcd.messages.Request;
import zetcd.messages.ResponseHeader;

/** Tests client behavior that the protocol's conformance dialogues do not cover. */
@Timeout(60)
class ZetcdClientTest {
    private static final ResponseHeader HEADER = new ResponseHeader(7, 1);

    private static ClientOptions patient(String... endpoints) {
        return new ClientOptions(endpoints).withTimeout(Duration.ofSeconds(50));
    }

    private static void answer(Frame frame, Consumer<byte[]> answer) {
        if (frame.type() == Frame.REQ) {
            boolean isPut = frame.body(Request.class) instanceof PutRequest;
            answer.accept(Gateway.response(frame, isPut ? new PutResponse(HEADER) : new RangeResponse(HEADER)));
        }
    }

    @Test
    void deadlineOfAChangeLeavesItsOutcomeUnknown() throws Exception {
        BlockingQueue<Frame> frames = new LinkedBlockingQueue<>();
        try (Gateway gateway = new Gateway((frame, _) -> frames.add(frame));
                ZetcdClient client = new ZetcdClient(patient(gateway.endpoint))) {
            client.get("a");
            frames.take(); // The session is open.
            ZetcdClient hasty = client.withTimeout(Duration.ofMillis(300));
            assertTrue(assertThrows(ZetcdException.class, () -> await(hasty.put("a", "1"))).mayHaveHappened());
            ZetcdException error = assertThrows(ZetcdException.class, () -> await(hasty.get("a")));
            assertFalse(error.mayHaveHappened());
            assertTrue(error.canRetry());
            Frame put = frames.take();
            assertTrue(put.deadlineMillis() > 0 && put.deadlineMillis() <= 301);
            assertEquals(Frame.CANCEL, frames.take().type());
        }
    }

    @Test
    void aMemberIsNotLeftWhenTheRetryOfAHiddenKeyTimesOut() {
        Semaphore refusals = new Semaphore(1);
        Gateway.Script hiding = (frame, answer) -> {
            if (frame.type() == Frame.REQ && frame.body(Request.class) instanceof PutRequest) {
                answer(frame, answer);
            } else if (refusals.tryAcquire()) {
                answer.accept(Gateway.error(frame, ErrorKind.KEY_HIDDEN, 14, Retry.SAFE));
            }
        };
        Lines log = new Lines(new LinkedBlockingQueue<>());
        try (Gateway first = new Gateway(hiding);
                Gateway second = new Gateway(ZetcdClientTest::answer);
                ZetcdClient client = new ZetcdClient(patient(first.endpoint, second.endpoint)
                        .withConnectTimeout(Duration.ofSeconds(50)).withFollow(false).withLogger(log))) {
            await(client.put("a", "1"));
            ZetcdClient hasty = client.withTimeout(Duration.ofSeconds(2));
            assertEquals(ErrorKind.KEY_HIDDEN, assertThrows(ZetcdException.class, () -> await(hasty.get("a"))).kind());
            await(client.put("a", "2"));
            assertEquals(1, log.lines().stream().filter(line -> line.contains("session opened")).count());
        }
    }

    @Test
    void cancelledCallsAreCancelledAtTheMember() throws Exception {
        BlockingQueue<Frame> frames = new LinkedBlockingQueue<>();
        try (Gateway gateway = new Gateway((frame, _) -> frames.add(frame));
                ZetcdClient client = new ZetcdClient(patient(gateway.endpoint))) {
            CompletableFuture<RangeResponse> call = client.get("a");
            Frame request = frames.take();
            call.cancel(true);
            Frame cancel = frames.take();
            assertEquals(Frame.CANCEL, cancel.type());
            assertEquals(request.requestId(), cancel.requestId());
        }
    }

    /** Simulates a timeout by completing the future in the same way as {@code orTimeout}. */
    @Test
    void aWriteThatItsCallerGivesUpIsFencedBeforeTheNextRead() throws Exception {
        BlockingQueue<Frame> frames = new LinkedBlockingQueue<>();
        try (Gateway gateway = new Gateway((frame, _) -> frames.add(frame));
                ZetcdClient client = new ZetcdClient(patient(gateway.endpoint))) {
            gateway.fenceSecret = Bytes.of("secret");
            CompletableFuture<PutResponse> put = client.put("a", "1");
            put.whenComplete((_, _) -> client.get("a"));
            long id = frames.take().requestId();
            put.completeExceptionally(new TimeoutException());
            assertEquals(Frame.CANCEL, frames.take().type());
            assertEquals(new FenceRequest(gateway.fenceSecret, id), frames.take().body(Request.class));
        }
    }

    @Test
    void anInterruptEndsAwaitAndCancelsTheCall() throws Exception {
        try (Gateway gateway = new Gateway((_, _) -> { });
                ZetcdClient client = new ZetcdClient(patient(gateway.endpoint))) {
            CompletableFuture<PutResponse> put = client.put("a", "1");
            Thread.currentThread().interrupt();
            assertThrows(UnknownOutcomeException.class, () -> await(put));
            assertTrue(Thread.interrupted());
            assertTrue(put.isCancelled());
        }
    }

    @Test
    void aBusyCommonPoolHoldsUpNoCall() throws Exception {
        int threads = ForkJoinPool.getCommonPoolParallelism();
        Semaphore end = new Semaphore(0);
        for (int i = 0; i < threads; i++) {
            ForkJoinPool.commonPool().execute(end::acquireUninterruptibly);
        }
        try (Gateway gateway = new Gateway(ZetcdClientTest::answer);
                ZetcdClient client = new ZetcdClient(patient(gateway.endpoint))) {
            assertEquals(7, await(client.get("a")).header().revision());
        } finally {
            end.release(threads);
        }
    }

    /**
     * JeroMQ fails to read from some new connections. The timeouts in this test are long enough that no session timer
     * would close a stalled connection.
     */
    @Test
    @Timeout(400)
    void everyNewConnectionIsServed() throws Exception {
        try (Gateway gateway = new Gateway(ZetcdClientTest::answer)) {
            ClientOptions options = patient(gateway.endpoint).withConnectTimeout(Duration.ofMinutes(10));
            for (int i = 0; i < 50; i++) {
                try (ZetcdClient client = new ZetcdClient(options)) {
                    assertEquals(7, await(client.get("a")).header().revision());
                }
            }
        }
    }

    @Test
    void missingKeysAreNamedAndLogged() throws Exception {
        Lines log = new Lines(new LinkedBlockingQueue<>());
        try (Gateway gateway = new Gateway(ZetcdClientTest::answer, ZMQ.Curve.generateKeyPair());
                ZetcdClient client = new ZetcdClient(patient(gateway.endpoint).withLogger(log))) {
            NotConnectedException error = assertThrows(NotConnectedException.class, () -> await(client.get("a")));
            assertEquals(Optional.of(ConnectFailure.KEYS_REFUSED), error.connectFailure());
            assertFalse(error.canRetry());
            assertTrue(log.lines().take().startsWith("WARNING connection failed: endpoint=" + gateway.endpoint));
        }
    }

    @Test
    void keyFilesGiveTheWholePairAndOutliveTheirDeletion(@TempDir Path folder) throws Exception {
        ZMQ.Curve.KeyPair member = ZMQ.Curve.generateKeyPair();
        ZMQ.Curve.KeyPair own = ZMQ.Curve.generateKeyPair();
        Path members = Files.writeString(folder.resolve("members.pub"), "curve-public " + member.publicKey + " a");
        Path secret = Files.writeString(folder.resolve("own.key"), "curve-secret " + own.secretKey + " own\n");
        try (Gateway gateway = new Gateway(ZetcdClientTest::answer, member)) {
            ClientOptions options =
                    patient(gateway.endpoint).withConnectTimeout(Duration.ofSeconds(15)).withKeyFiles(members, secret);
            assertEquals(new CurveKeys(List.of(member.publicKey), own.publicKey, own.secretKey), options.curve());
            assertThrows(IllegalArgumentException.class, () -> options.withKeyFiles(secret, null));
            Files.delete(members);
            try (ZetcdClient client = new ZetcdClient(options)) {
                assertEquals(7, await(client.get("a")).header().revision());
            }
        }
    }

    @Test
    void logsInAgainWhenItsTokenHasEnded() throws Exception {
        boolean[] isRefused = {false};
        try (Gateway gateway = new Gateway((frame, answer) -> {
            if (frame.body(Request.class) instanceof AuthenticateRequest login) {
                assertEquals("secret", login.password());
                answer.accept(Gateway.response(frame, new AuthenticateResponse(HEADER).withToken("t")));
            } else if (!isRefused[0]) {
                isRefused[0] = true;
                answer.accept(Gateway.error(frame, ErrorKind.INVALID_AUTH_TOKEN, 16, Retry.SAFE));
            } else {
                answer(frame, answer);
            }
        });
                ZetcdClient client = new ZetcdClient(patient(gateway.endpoint).withUser("root", "secret"))) {
            assertEquals(7, await(client.put("a", "1")).header().revision());
        }
    }

    @Test
    void tooManyCallsFailAtOnce() throws Exception {
        try (Gateway gateway = new Gateway((_, _) -> { });
                ZetcdClient client = new ZetcdClient(patient(gateway.endpoint).withLimits(1, 1 << 20))) {
            client.get("a");
            ZetcdException error = assertThrows(ZetcdException.class, () -> await(client.get("b")));
            assertEquals(ErrorKind.REQUEST_TOO_MANY_REQUESTS, error.kind());
        }
    }

    @Test
    void closingEndsWhatWaits() throws Exception {
        BlockingQueue<Frame> frames = new LinkedBlockingQueue<>();
        try (Gateway gateway = new Gateway((frame, _) -> frames.add(frame))) {
            ZetcdClient client = new ZetcdClient(patient(gateway.endpoint));
            CompletableFuture<PutResponse> put = client.put("a", "1");
            frames.take();
            client.close();
            assertInstanceOf(UnknownOutcomeException.class, assertThrows(ZetcdException.class, () -> await(put)));
            assertThrows(NotConnectedException.class, () -> await(client.get("a")));
            client.close();
        }
    }

    @Test
    void anExecutorThatRefusesHoldsUpNobody() throws Exception {
        try (Gateway gateway = new Gateway(ZetcdClientTest::answer);
                ZetcdClient client = new ZetcdClient(patient(gateway.endpoint).withExecutor(_ -> {
                    throw new RejectedExecutionException();
                }))) {
            assertEquals(7, await(client.get("a")).header().revision());
        }
    }

    @Test
    void closedPortsAreLeft() throws Exception {
        int closed;
        try (ServerSocket free = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            closed = free.getLocalPort();
        }
        try (Gateway gateway = new Gateway(ZetcdClientTest::answer);
                ZetcdClient client = new ZetcdClient(patient("127.0.0.1:" + closed, gateway.endpoint))) {
            assertEquals(7, await(client.get("a")).header().revision());
        }
    }

    @Test
    void encryptsWithTheKeyThatFits() throws Exception {
        ZMQ.Curve.KeyPair keys = ZMQ.Curve.generateKeyPair();
        String other = ZMQ.Curve.generateKeyPair().publicKey;
        try (Gateway gateway = new Gateway(ZetcdClientTest::answer, keys);
                ZetcdClient client = new ZetcdClient(patient(gateway.endpoint)
                        .withTimeout(Duration.ofSeconds(90))
                        .withConnectTimeout(Duration.ofSeconds(15))
                        .withCurve(new CurveKeys(other, keys.publicKey)))) {
            assertEquals(7, await(client.get("a")).header().revision());
        }
    }

    /** If a server sends invalid ZeroMQ data, the client disconnects and uses the next member. */
    @Test
    void peersThatSpeakNonsenseAreLeft() throws Exception {
        byte[] greeting = new byte[64];
        greeting[0] = (byte) 0xff;
        greeting[9] = 0x7f;
        greeting[10] = 3;
        System.arraycopy("NULL".getBytes(), 0, greeting, 12, 4);
        byte[] negativeLength = {2, -1, -1, -1, -1, -1, -1, -1, -1};
        byte[] hugeLength = {2, 0, 0, 0, 0, 0x7f, -1, -1, -1};
        for (byte[] nonsense : List.of("HTTP/1.1 400 Bad Request\r\n\r\n".getBytes(), negativeLength, hugeLength)) {
            try (ServerSocket peer = new ServerSocket(0, 8, InetAddress.getLoopbackAddress());
                    Gateway gateway = new Gateway(ZetcdClientTest::answer);
                    ZetcdClient client = new ZetcdClient(patient("127.0.0.1:" + peer.getLocalPort(), gateway.endpoint))) {
                CompletableFuture<RangeResponse> call = client.get("a");
                try (Socket connection = peer.accept()) {
                    OutputStream out = connection.getOutputStream();
                    out.write(nonsense.length == 9 ? greeting : new byte[0]);
                    out.write(nonsense);
                    assertEquals(7, await(call).header().revision());
                }
            }
        }
    }
}
