package zetcd.client;

import java.io.IOException;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** Determines what is listening on an endpoint when a handshake fails, because JeroMQ does not report the cause. */
enum Probe {
    /** The probe was inconclusive. */
    UNKNOWN,
    /** The server closed the connection without sending anything. */
    CLOSES,
    NOT_ZMTP,
    PEER_PORT,
    UNENCRYPTED,
    ENCRYPTED;

    /**
     * The ZMTP signature and version. The padding, which ZMTP ignores, contains a blank line that makes an HTTP server
     * respond immediately.
     */
    private static final byte[] GREETING_START = {(byte) 0xff, '\r', '\n', '\r', '\n', 0, 0, 0, 0, 0x7f, 3, 0};
    /** The length of the remainder of the greeting, starting with the security mechanism. */
    private static final int REST_BYTES = 52;
    private static final int PATIENCE_MILLIS = 1000;

    /** Connects to the address and probes it. This method blocks. */
    static Probe of(InetSocketAddress address) {
        try (Socket socket = new Socket()) {
            socket.connect(address, PATIENCE_MILLIS);
            socket.setSoTimeout(PATIENCE_MILLIS);
            return ask(socket);
        } catch (IOException _) {
            return UNKNOWN;
        }
    }

    private static Probe ask(Socket socket) throws IOException {
        InputStream in = socket.getInputStream();
        socket.getOutputStream().write(GREETING_START);
        int first = in.read();
        if (first != 0xff) {
            return first < 0 ? CLOSES : NOT_ZMTP;
        }
        if (text(in, GREETING_START.length - 1 + REST_BYTES).contains("CURVE")) {
            return ENCRYPTED;
        }
        socket.getOutputStream().write(Arrays.copyOf("NULL".getBytes(StandardCharsets.US_ASCII), REST_BYTES));
        // Next comes the READY command, which consists of flags, a length, and properties that include the socket
        // type.
        in.skipNBytes(1);
        String ready = text(in, Math.max(0, in.read()));
        return ready.contains("PULL") ? PEER_PORT : ready.contains("ROUTER") ? UNENCRYPTED : UNKNOWN;
    }

    private static String text(InputStream in, int length) throws IOException {
        return new String(in.readNBytes(length), StandardCharsets.ISO_8859_1);
    }

    /** Returns the reason this client cannot connect to the endpoint, or null if a connection might succeed. */
    Loss obstacle(boolean hasKeys) {
        return switch (this) {
            case NOT_ZMTP -> new Loss(
                    "the port does not speak the native protocol; it may be the etcd API (native default: 2382)",
                    ConnectFailure.WRONG_PORT);
            case PEER_PORT -> new Loss(
                    "the port is for the other members, not for clients (native default: 2382)",
                    ConnectFailure.WRONG_PORT);
            case UNENCRYPTED -> hasKeys
                    ? new Loss("the member does not encrypt and the client has keys", ConnectFailure.KEYS_REFUSED)
                    : null;
            case ENCRYPTED -> hasKeys
                    ? null
                    : new Loss("the member encrypts and the client has no keys", ConnectFailure.KEYS_REFUSED);
            case CLOSES -> new Loss("closed without a greeting: the member stops, or this is the etcd API over TLS");
            case UNKNOWN -> null;
        };
    }
}
