package zetcd.client;

import java.io.IOException;
import java.math.BigInteger;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.spec.NamedParameterSpec;
import java.security.spec.XECPrivateKeySpec;
import java.security.spec.XECPublicKeySpec;
import java.util.List;
import java.util.Objects;
import java.util.regex.Pattern;
import javax.crypto.KeyAgreement;
import org.zeromq.ZMQ;

/**
 * The paths of key files created by {@code zetcd keys}.
 *
 * @param serverKeysFile the file containing the members' public keys
 * @param keyFile the file containing this client's secret key, or null to generate a new key pair for each
 * connection
 */
public record KeyFiles(Path serverKeysFile, Path keyFile) {
    private static final Pattern Z85 = Pattern.compile("[0-9a-zA-Z.\\-:+=^!/*?&<>()\\[\\]{}@%$#]{40}");
    /** The X25519 base point. A key agreement between a secret key and this point yields the public key (RFC 7748). */
    private static final BigInteger BASE_POINT = BigInteger.valueOf(9);

    /** Checks that the server keys file is not null. */
    public KeyFiles {
        Objects.requireNonNull(serverKeysFile, "serverKeysFile");
    }

    /**
     * Reads the current keys from the files.
     *
     * @throws IllegalArgumentException if a file cannot be read or does not contain the expected key
     */
    public CurveKeys read() {
        List<String> members = keys("serverKeysFile", serverKeysFile, "curve-public");
        if (keyFile == null) {
            return new CurveKeys(members, "", "");
        }
        String secret = keys("keyFile", keyFile, "curve-secret").getFirst();
        return new CurveKeys(members, publicKey(secret), secret);
    }

    private static List<String> keys(String field, Path file, String kind) {
        List<String> keys;
        try {
            keys = Files.readAllLines(file).stream()
                    .map(line -> line.strip().split("\\s+"))
                    .filter(words -> words[0].equals(kind))
                    .map(words -> words.length > 1 ? words[1] : "")
                    .toList();
        } catch (IOException error) {
            throw new IllegalArgumentException(field + " " + file + ": cannot be read: " + error, error);
        }
        if (keys.isEmpty() || !keys.stream().allMatch(Z85.asMatchPredicate())) {
            throw new IllegalArgumentException(
                    field + " " + file + ": needs lines \"" + kind + " KEY\", each key 40 characters of Z85");
        }
        return keys;
    }

    private static String publicKey(String secret) {
        try {
            KeyFactory keys = KeyFactory.getInstance("X25519");
            KeyAgreement agreement = KeyAgreement.getInstance("X25519");
            byte[] scalar = ZMQ.Curve.z85Decode(secret);
            agreement.init(keys.generatePrivate(new XECPrivateKeySpec(NamedParameterSpec.X25519, scalar)));
            agreement.doPhase(keys.generatePublic(new XECPublicKeySpec(NamedParameterSpec.X25519, BASE_POINT)), true);
            return ZMQ.Curve.z85Encode(agreement.generateSecret());
        } catch (GeneralSecurityException error) {
            throw new IllegalArgumentException("keyFile: the public key cannot be computed: " + error, error);
        }
    }
}
