package zetcd.client;

import java.net.InetSocketAddress;
import java.nio.channels.SelectableChannel;
import java.util.concurrent.TimeUnit;
import org.zeromq.ZEvent;
import org.zeromq.ZMQ;

/** Monitors a socket's events on the client's thread, and reports the cause of a disconnect to the session. */
final class Monitor {
    private static final int EVENTS = ZMQ.EVENT_CONNECTED
            | ZMQ.EVENT_HANDSHAKE_PROTOCOL
            | ZMQ.EVENT_DISCONNECTED
            | ZMQ.EVENT_CLOSED
            | ZMQ.EVENT_CONNECT_RETRIED
            | ZMQ.HANDSHAKE_FAILED_NO_DETAIL
            | ZMQ.HANDSHAKE_FAILED_PROTOCOL
            | ZMQ.HANDSHAKE_FAILED_AUTH;
    private static final long STALL_CHECK_NANOS = TimeUnit.MILLISECONDS.toNanos(5);
    /** How long to wait for the server's greeting before probing the port. */
    private static final long GREETING_NANOS = TimeUnit.MILLISECONDS.toNanos(250);

    private final Loop loop;
    private final Keyring keyring;
    private final long number;
    private final InetSocketAddress address;
    private boolean isGreeted;
    /** Whether at least one frame has been received. */
    private boolean isProven;
    private boolean isEnded;
    private boolean isStalled;

    Monitor(Loop loop, Keyring keyring, long number, InetSocketAddress address) {
        this.loop = loop;
        this.keyring = keyring;
        this.number = number;
        this.address = address;
    }

    /** Configures a socket before it connects. */
    void attach(ZMQ.Socket socket) {
        keyring.prepare(socket, address.toString());
        socket.setEventHook(event -> loop.run(() -> take(event)), EVENTS);
    }

    void received() {
        if (!isProven) {
            isProven = true;
            keyring.accepted(address.toString());
        }
    }

    /** Stops monitoring the socket. Returns whether it is worth trying another of the host's addresses. */
    boolean detach() {
        isEnded = true;
        return !isProven && !isStalled;
    }

    private void take(ZEvent event) {
        if (isEnded) {
            return;
        }
        switch (event.getEvent()) {
            case CONNECTED -> connected(event.getValue());
            case HANDSHAKE_PROTOCOL -> isGreeted = true;
            case CONNECT_RETRIED, CLOSED -> report(new Loss("nobody answers there"));
            case HANDSHAKE_FAILED_AUTH ->
                report(new Loss("the member does not know the key of this client", ConnectFailure.KEYS_REFUSED));
            default -> disconnected();
        }
    }

    private void connected(SelectableChannel channel) {
        checkForStall(channel, false);
        loop.after(GREETING_NANOS, () -> {
            if (!isGreeted && !isEnded) {
                probe(false);
            }
        });
    }

    /**
     * Works around a JeroMQ 0.6.0 bug that stalls about one in ten new connections. If JeroMQ attaches its engine in
     * the same poll iteration that established the connection, it cancels the channel's selection key without
     * registering a new one, and never reads from the channel.
     */
    private void checkForStall(SelectableChannel channel, boolean wasUnregistered) {
        if (isProven || isEnded) {
            return;
        }
        boolean isUnregistered = channel.isOpen() && !channel.isRegistered();
        if (isUnregistered && wasUnregistered) {
            isStalled = true;
            loop.execute((session, _) -> session.connectAgain(number));
        } else {
            loop.after(STALL_CHECK_NANOS, () -> checkForStall(channel, isUnregistered));
        }
    }

    private void disconnected() {
        isEnded = true;
        if (isProven) {
            report(Loss.UNEXPLAINED);
        } else {
            probe(true);
        }
    }

    private void probe(boolean isDisconnected) {
        Threads.daemon("zetcd-probe", () -> {
            Probe found = Probe.of(address);
            loop.run(() -> probed(found, isDisconnected));
        }).start();
    }

    private void probed(Probe found, boolean isDisconnected) {
        Loss obstacle = isProven ? null : found.obstacle(keyring.encrypts());
        if (obstacle != null) {
            report(obstacle);
        } else if (isDisconnected) {
            boolean isRejected = keyring.encrypts() && isGreeted && !isProven;
            report(isRejected ? keyring.rejected(address.toString()) : Loss.UNEXPLAINED);
        }
    }

    private void report(Loss loss) {
        isEnded = true;
        loop.lose(number, loss);
    }
}
