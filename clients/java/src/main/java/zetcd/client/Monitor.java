package zetcd.client;

import java.net.InetSocketAddress;
import java.nio.channels.SelectableChannel;
import java.util.concurrent.TimeUnit;
import org.zeromq.ZEvent;
import org.zeromq.ZMQ;

/** Follows the events of one socket on the client's thread, and tells the session why its connection has ended. */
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
    /** A port that has not sent its greeting after this time is probed. */
    private static final long GREETING_NANOS = TimeUnit.MILLISECONDS.toNanos(250);

    private final Loop loop;
    private final Keyring keyring;
    private final long number;
    private final InetSocketAddress address;
    private boolean isGreeted;
    /** A frame has come. */
    private boolean isProven;
    private boolean isEnded;
    private boolean isStalled;

    Monitor(Loop loop, Keyring keyring, long number, InetSocketAddress address) {
        this.loop = loop;
        this.keyring = keyring;
        this.number = number;
        this.address = address;
    }

    /** Sets a socket up before it connects. */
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

    /** Stops following the socket; says whether another address of the host may do better. */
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
     * JeroMQ 0.6.0 never reads from about one new connection in ten. If it attaches its engine in the same round in
     * which the connection was made, it cancels the channel's selection key and registers no new one.
     */
    private void checkForStall(SelectableChannel channel, boolean wasUnregistered) {
        if (isProven || isEnded) {
            return;
        }
        boolean isUnregistered = channel.isOpen() && !channel.isRegistered();
        if (isUnregistered && wasUnregistered) {
            isStalled = true;
            loop.execute((session, now) -> session.connectAgain(number));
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
