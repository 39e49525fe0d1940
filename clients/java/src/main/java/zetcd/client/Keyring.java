package zetcd.client;

import java.util.HashMap;
import java.util.Map;
import org.zeromq.ZMQ;

/** Chooses the keys of each connection, and tells when a member has none of them. Members are named by address. */
final class Keyring {
    /** Handshakes that a member must end in a row before its key is blamed. One that stops ends a single one. */
    private static final int FAILURES_MIN = 3;

    private final KeyFiles files;
    private final Log log;
    /** Null = nothing is encrypted. */
    private CurveKeys keys;
    /** Selects the key that is shown next. */
    private final Map<String, Integer> positions = new HashMap<>();
    private final Map<String, Integer> failures = new HashMap<>();

    Keyring(ClientOptions options) {
        this.files = options.keyFiles();
        this.log = new Log(options.logger());
        this.keys = options.curve() == null && files != null ? files.read() : options.curve();
    }

    boolean encrypts() {
        return keys != null;
    }

    /** Gives a socket what the files hold now, or held when they were last readable. */
    void prepare(ZMQ.Socket socket, String member) {
        try {
            keys = files != null ? files.read() : keys;
        } catch (IllegalArgumentException error) {
            log.warn("key file unreadable", "error=" + error.getMessage());
        }
        if (keys == null) {
            return;
        }
        boolean isOwn = !keys.publicKey().isEmpty();
        ZMQ.Curve.KeyPair pair =
                isOwn ? new ZMQ.Curve.KeyPair(keys.publicKey(), keys.secretKey()) : ZMQ.Curve.generateKeyPair();
        int position = Math.floorMod(positions.getOrDefault(member, 0), keys.memberKeys().size());
        socket.setCurvePublicKey(ZMQ.Curve.z85Decode(pair.publicKey));
        socket.setCurveSecretKey(ZMQ.Curve.z85Decode(pair.secretKey));
        socket.setCurveServerKey(ZMQ.Curve.z85Decode(keys.memberKeys().get(position)));
    }

    void accepted(String member) {
        failures.remove(member);
    }

    /** Notes that a member has ended the handshake without a reason, as one with another key does. */
    Loss rejected(String member) {
        positions.merge(member, 1, Integer::sum);
        return failures.merge(member, 1, Integer::sum) < Math.max(FAILURES_MIN, 2 * keys.memberKeys().size())
                ? new Loss("the member has ended the handshake: it has another key, or it stops")
                : new Loss("the member has none of the server keys", ConnectFailure.KEYS_REFUSED);
    }
}
