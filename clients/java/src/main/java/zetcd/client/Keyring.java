package zetcd.client;

import java.util.Map;
import org.zeromq.ZMQ;

/**
 * Selects the keys for each connection, and detects when none of the server keys matches a member. Members are
 * identified by address.
 */
final class Keyring {
    /**
     * The number of consecutive handshakes that a member must abort before the client assumes a key mismatch. A member
     * that is shutting down aborts only one.
     */
    private static final int FAILURES_MIN = 3;

    private final KeyFiles files;
    private final Log log;
    /** The current keys, or null if encryption is disabled. */
    private CurveKeys keys;
    /** The index of the server key to try next for each member. */
    private final Map<String, Integer> positions = Recent.map();
    private final Map<String, Integer> failures = Recent.map();

    Keyring(ClientOptions options) {
        this.files = options.keyFiles();
        this.log = new Log(options.logger());
        this.keys = options.curve() == null && files != null ? files.read() : options.curve();
    }

    boolean encrypts() {
        return keys != null;
    }

    /**
     * Configures a socket with the current keys. If the key files are unreadable, the most recently loaded keys are
     * used.
     */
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

    /**
     * Records that a member aborted the handshake without giving a reason, which is what happens when its key does not
     * match.
     */
    Loss rejected(String member) {
        positions.merge(member, 1, Integer::sum);
        int failed = failures.merge(member, 1, Integer::sum);
        int count = keys.memberKeys().size();
        boolean hasOtherKeys = failed % count != 0;
        return failed < Math.max(FAILURES_MIN, 2 * count)
                ? new Loss("the member has ended the handshake: it has another key, or it stops", null, hasOtherKeys)
                : new Loss("the member has none of the server keys", ConnectFailure.KEYS_REFUSED, hasOtherKeys);
    }
}
