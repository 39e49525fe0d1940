package zetcd.client;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.Inet6Address;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.Pipe;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.zeromq.SocketType;
import org.zeromq.ZContext;
import org.zeromq.ZMQ;
import org.zeromq.ZMQException;

/**
 * Manages the ZeroMQ socket for one connection at a time. All methods except {@link #wake} must be called from the same
 * thread.
 */
final class Transport implements AutoCloseable {
    private static final int RECEIVE_QUEUE_FRAMES = 1000;
    private static final int SEND_QUEUE_FRAMES = 1 << 16;
    /**
     * A reconnect interval that effectively disables ZeroMQ's automatic reconnects, because the socket is closed before
     * the interval elapses.
     */
    private static final int NEVER_MILLIS = 24 * 3600 * 1000;
    private static final int FAREWELL_MILLIS = 200;
    /** The pipe's index in the poller. The pipe is always registered first. */
    private static final int PIPE = 0;

    private final ClientOptions options;
    private final Loop loop;
    private final Keyring keyring;
    private ZContext context;
    private ZMQ.Poller poller;
    /** Whether ZeroMQ's internal thread has crashed, leaving its context and sockets unusable. */
    private volatile boolean isBroken;
    private final Pipe pipe;
    private final AtomicBoolean isWoken = new AtomicBoolean();
    private final Names names = new Names();
    /**
     * The number of connections to each endpoint that never received a frame. Used to rotate through the endpoint's
     * addresses.
     */
    private final Map<String, Integer> fruitless = Recent.map();
    private ZMQ.Socket socket;
    private volatile Session.Connection connection;
    /** The pending address lookup for the connection, or null once the address is known. */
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
        context.setNotificationExceptionHandler((_, error) -> notice(error));
        context.setUncaughtExceptionHandler((_, _) -> isBroken = true);
        poller = context.createPoller(2);
        poller.register(pipe.source(), ZMQ.Poller.POLLIN);
    }

    /**
     * Drops the connection after an invalid frame length. JeroMQ interprets a length of 2^63 or more as negative and
     * throws on its own thread, but leaves the connection open.
     */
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

    /**
     * Shuts down ZeroMQ's threads in the background, because the shutdown blocks forever if one of them has crashed.
     */
    private Thread end() {
        Thread thread = Threads.daemon("zetcd-end", context::close);
        poller.close();
        thread.start();
        return thread;
    }

    /** Makes the current or next call to {@link #poll} return immediately. */
    void wake() {
        if (isWoken.compareAndSet(false, true)) {
            try {
                pipe.sink().write(ByteBuffer.allocate(1));
            } catch (IOException _) {
                return; // Nobody sleeps any more.
            }
        }
    }

    /** Waits until a frame arrives, {@link #wake} is called, or the timeout expires. */
    void poll(long millis) {
        poller.poll(millis);
        // Reset the flag only after reading the wakeup byte. An unread byte would make every later poll return
        // immediately.
        if (poller.pollin(PIPE)) {
            try {
                pipe.source().read(ByteBuffer.allocate(16));
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
            isWoken.set(false);
        }
    }

    /** Replaces the current connection with the given one, or just closes it if the argument is null. */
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
            lookup = names.find(Advertised.host(wanted.endpoint()));
            lookup.thenRun(this::wake);
        }
    }

    /** Connects if the address has been resolved, and returns whether frames can be sent. */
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

    /** Sends a frame. Returns false if the send queue is full because the member has stopped reading. */
    boolean send(byte[] frame) {
        return socket.send(frame, ZMQ.DONTWAIT);
    }

    /** Returns the next frame, or null if none is available. */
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

    /** Closes the transport, allowing a short time for the final frames to be sent. */
    @Override
    public void close() {
        shut(FAREWELL_MILLIS);
        try {
            end().join(5 * FAREWELL_MILLIS);
            pipe.sink().close();
            pipe.source().close();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        } catch (InterruptedException _) {
            Thread.currentThread().interrupt();
        }
    }
}
