package zetcd.client;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.Inet6Address;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.Pipe;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.zeromq.SocketType;
import org.zeromq.ZContext;
import org.zeromq.ZMQ;
import org.zeromq.ZMQException;

/** The ZeroMQ socket of at most one connection. Everything but {@link #wake} belongs to one thread. */
final class Transport implements AutoCloseable {
    private static final int RECEIVE_QUEUE_FRAMES = 1000;
    private static final int SEND_QUEUE_FRAMES = 1 << 16;
    /** ZeroMQ must not connect again by itself. It does so after this time, and then its socket is gone. */
    private static final int NEVER_MILLIS = 24 * 3600 * 1000;
    private static final int FAREWELL_MILLIS = 200;
    /** Place of the pipe in the poller: it is registered first. */
    private static final int PIPE = 0;

    private final ClientOptions options;
    private final Loop loop;
    private final Keyring keyring;
    private ZContext context;
    private ZMQ.Poller poller;
    /** ZeroMQ's own thread has ended by an error: what it served is of no more use. */
    private volatile boolean isBroken;
    private final Pipe pipe;
    private final AtomicBoolean isWoken = new AtomicBoolean();
    private final Names names = new Names();
    /** Connections to an endpoint that brought nothing: its next address may do better. */
    private final Map<String, Integer> fruitless = new HashMap<>();
    private ZMQ.Socket socket;
    private volatile Session.Connection connection;
    /** Of the address of the connection; null = it is known. */
    private CompletableFuture<InetAddress[]> lookup;
    private Monitor monitor;

    Transport(ClientOptions options, Loop loop) {
        this.options = options;
        this.loop = loop;
        this.keyring = new Keyring(options);
        try {
            pipe = Pipe.open();
            pipe.source().configureBlocking(false);
            pipe.sink().configureBlocking(false);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        begin();
    }

    private void begin() {
        isBroken = false;
        context = new ZContext();
        context.setNotificationExceptionHandler((thread, error) -> notice(error));
        context.setUncaughtExceptionHandler((thread, error) -> isBroken = true);
        poller = context.createPoller(2);
        poller.register(pipe.source(), ZMQ.Poller.POLLIN);
    }

    /** JeroMQ takes a length from 2^63 on as negative. It then fails on its own thread, and keeps the connection. */
    private void notice(Throwable error) {
        Session.Connection current = connection;
        boolean isLength = error instanceof NegativeArraySizeException || error instanceof IllegalArgumentException;
        if (isLength && current != null) {
            lose(current, "a frame has an impossible length");
        }
    }

    private void lose(Session.Connection lost, String reason) {
        loop.execute((session, now) -> session.lost(lost.number(), new Loss(reason), now));
    }

    /** Ends ZeroMQ's threads. That takes for ever if one has ended by an error, so nobody waits for it. */
    private Thread end() {
        Thread thread = Threads.daemon("zetcd-end", context::close);
        poller.close();
        thread.start();
        return thread;
    }

    /** Ends {@link #poll}, now or the next time. */
    void wake() {
        if (isWoken.compareAndSet(false, true)) {
            try {
                pipe.sink().write(ByteBuffer.allocate(1));
            } catch (IOException closed) {
                return; // Nobody sleeps any more.
            }
        }
    }

    /** Waits for frames, a call of {@link #wake}, or the end of the time. */
    void poll(long millis) {
        poller.poll(millis);
        // Only once the byte is there: it would wake every later call otherwise, for nothing.
        if (poller.pollin(PIPE)) {
            try {
                pipe.source().read(ByteBuffer.allocate(16));
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
            isWoken.set(false);
        }
    }

    /** Makes the connection the only one; null = there is none. */
    void open(Session.Connection wanted) {
        if (wanted == connection) {
            return;
        }
        shut(0);
        if (isBroken) {
            end();
            begin();
        }
        connection = wanted;
        if (wanted != null) {
            String host = wanted.endpoint().replaceAll("^tcp://\\[?|\\]?:\\d+$", "");
            lookup = names.find(host);
            lookup.thenRun(this::wake);
        }
    }

    /** Connects once the address is known; returns whether frames can be sent. */
    boolean isOpen() {
        if (lookup != null && lookup.isDone()) {
            InetAddress[] addresses = lookup.join();
            lookup = null;
            connect(addresses);
        }
        return socket != null;
    }

    private void connect(InetAddress[] addresses) {
        int tries = fruitless.getOrDefault(connection.endpoint(), 0);
        if (addresses.length == 0) {
            lose(connection, "the host is unknown");
            return;
        }
        InetAddress address = addresses[tries % addresses.length];
        int port = Integer.parseInt(connection.endpoint().substring(connection.endpoint().lastIndexOf(':') + 1));
        boolean isSix = address instanceof Inet6Address;
        String host = isSix ? "[" + address.getHostAddress() + "]" : address.getHostAddress();
        monitor = new Monitor(loop, keyring, connection.number(), new InetSocketAddress(address, port));
        socket = newSocket();
        socket.setIPv6(isSix);
        poller.register(socket, ZMQ.Poller.POLLIN);
        try {
            socket.connect("tcp://" + host + ":" + port);
        } catch (ZMQException error) {
            lose(connection, error.getMessage());
        }
    }

    private ZMQ.Socket newSocket() {
        ZMQ.Socket made = context.createSocket(SocketType.DEALER);
        made.setSndHWM(SEND_QUEUE_FRAMES);
        made.setRcvHWM(RECEIVE_QUEUE_FRAMES);
        made.setLinger(0);
        made.setReconnectIVL(NEVER_MILLIS);
        made.setMaxMsgSize(options.answerBytesMax());
        monitor.attach(made);
        return made;
    }

    /** Sends a frame; returns false if the member has not read for so long that there is no room. */
    boolean send(byte[] frame) {
        return socket.send(frame, ZMQ.DONTWAIT);
    }

    /** Returns the next frame, or null. */
    byte[] receive() {
        byte[] frame = socket != null ? socket.recv(ZMQ.DONTWAIT) : null;
        if (frame != null) {
            monitor.received();
        }
        return frame;
    }

    private void shut(int lingerMillis) {
        if (socket != null) {
            poller.unregister(socket);
            socket.setLinger(lingerMillis);
            socket.close();
        }
        if (monitor != null && monitor.detach()) {
            fruitless.merge(connection.endpoint(), 1, Integer::sum);
        }
        monitor = null;
        socket = null;
        lookup = null;
        connection = null;
    }

    /** Ends everything; a farewell has a moment to leave. */
    @Override
    public void close() {
        shut(FAREWELL_MILLIS);
        try {
            end().join(5 * FAREWELL_MILLIS);
            pipe.sink().close();
            pipe.source().close();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
