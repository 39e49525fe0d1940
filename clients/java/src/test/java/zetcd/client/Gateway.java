package zetcd.client;

import java.util.List;
import java.util.function.Consumer;
import org.zeromq.SocketType;
import org.zeromq.ZContext;
import org.zeromq.ZMQ;
import zetcd.messages.Bytes;
import zetcd.messages.ErrorBody;
import zetcd.messages.ErrorKind;
import zetcd.messages.Frame;
import zetcd.messages.Message;
import zetcd.messages.Welcome;

/** A fake member that is scripted by a test. It responds to HELLO and PING automatically. */
final class Gateway implements AutoCloseable {
    /** Handles a frame from the client and optionally responds to it. */
    interface Script {
        void take(Frame frame, Consumer<byte[]> answer);
    }

    static final Welcome WELCOME =
            new Welcome(0, List.of(), 1, 1, "test", 1, "0", 1 << 20, 128, 4096, 2000, 6000);

    /** The fence secret to use for new sessions. */
    volatile Bytes fenceSecret = Bytes.EMPTY;

    private final ZContext context = new ZContext();
    private final Thread thread;
    final String endpoint;
    private volatile boolean isClosing;

    Gateway(Script script) {
        this(script, null);
    }

    Gateway(Script script, ZMQ.Curve.KeyPair keys) {
        ZMQ.Socket socket = context.createSocket(SocketType.ROUTER);
        if (keys != null) {
            socket.setCurveServer(true);
            socket.setCurvePublicKey(ZMQ.Curve.z85Decode(keys.publicKey));
            socket.setCurveSecretKey(ZMQ.Curve.z85Decode(keys.secretKey));
        }
        socket.setReceiveTimeOut(20);
        endpoint = "tcp://127.0.0.1:" + socket.bindToRandomPort("tcp://127.0.0.1");
        thread = new Thread(() -> serve(socket, script), "gateway");
        thread.start();
    }

    private void serve(ZMQ.Socket socket, Script script) {
        while (!isClosing) {
            byte[] peer = socket.recv();
            if (peer == null) {
                continue;
            }
            Frame frame = Frame.decode(socket.recv());
            Consumer<byte[]> answer = bytes -> {
                socket.sendMore(peer);
                socket.send(bytes);
            };
            switch (frame.type()) {
                case Frame.HELLO -> answer.accept(Frame.encode(
                        Frame.WELCOME, 0, 0, WELCOME.withFenceSecret(fenceSecret).toBytes()));
                case Frame.GOAWAY -> { }
                case Frame.PING -> answer.accept(Frame.encode(Frame.PONG, frame.requestId()));
                default -> script.take(frame, answer);
            }
        }
        socket.close();
    }

    static byte[] response(Frame request, Message body) {
        return Frame.encode(Frame.RES, request.requestId(), 0, body.toBytes());
    }

    static byte[] error(Frame request, ErrorKind kind, int code, Retry retry) {
        ErrorBody body = new ErrorBody(kind.number(), code, kind.text(), retry.ordinal());
        return Frame.encode(Frame.ERR, request.requestId(), 0, body.toBytes());
    }

    @Override
    public void close() {
        isClosing = true;
        try {
            thread.join();
        } catch (InterruptedException _) {
            Thread.currentThread().interrupt();
        }
        context.close();
    }
}
