package zetcd.client;

import java.io.IOException;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** Finds out what listens at an endpoint whose handshake fails. JeroMQ does not say why one does. */
enum Probe {
    /** Nothing was learned. */
    UNKNOWN,
    /** It closes the connection without a word. */
    CLOSES,
    NOT_ZMTP,
    PEER_PORT,
    UNENCRYPTED,
    ENCRYPTED;

    /** Signature and version. ZMTP ignores the padding; the empty line in it makes an HTTP server answer at once. */
    private static final byte[] GREETING_START = {(byte) 0xff, '\r', '\n', '\r', '\n', 0, 0, 0, 0, 0x7f, 3, 0};
    /** The rest of a greeting, which begins with the mechanism. */
    private static final int REST_BYTES = 52;
    private static final int PATIENCE_MILLIS = 1000;

    /** Connects and asks. It blocks. */
    static Probe of(InetSocketAddress address) {
        try (Socket socket = new Socket()) {
            socket.connect(address, PATIENCE_MILLIS);
            socket.setSoTimeout(PATIENCE_MILLIS);
            return ask(socket);
        } catch (IOException silent) {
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
        // READY follows: flags, length, and properties with the type of the socket.
        in.skipNBytes(1);
        String ready = text(in, Math.max(0, in.read()));
        return ready.contains("PULL") ? PEER_PORT : ready.contains("ROUTER") ? UNENCRYPTED : UNKNOWN;
    }

    private static String text(InputStream in, int length) throws IOException {
        return new String(in.readNBytes(length), StandardCharsets.ISO_8859_1);
    }

    /** Returns why no connection of this client can work there; null if one may. */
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
