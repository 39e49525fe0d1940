package zetcd.client;

import java.util.List;

/**
 * The keys for encrypted connections. Each key is a 40-character Z85 string.
 *
 * @param memberKeys the members' public keys, which are tried in order
 * @param publicKey this client's public key, or an empty string to generate a new key pair
 * @param secretKey this client's secret key, or an empty string to generate a new key pair
 */
public record CurveKeys(List<String> memberKeys, String publicKey, String secretKey) {
    private static final int Z85_LENGTH = 40;

    /** Validates the keys. */
    public CurveKeys {
        memberKeys = List.copyOf(memberKeys);
        if (memberKeys.isEmpty() || memberKeys.stream().anyMatch(each -> each.length() != Z85_LENGTH)) {
            throw new IllegalArgumentException("memberKeys: at least one key of 40 characters is needed");
        }
        boolean isPair = publicKey.length() == Z85_LENGTH && secretKey.length() == Z85_LENGTH;
        if (!isPair && !(publicKey.isEmpty() && secretKey.isEmpty())) {
            throw new IllegalArgumentException("publicKey, secretKey: both have 40 characters, or both are empty");
        }
    }

    /** Creates an instance from the members' public keys. A new key pair is generated for the client. */
    public CurveKeys(String... memberKeys) {
        this(List.of(memberKeys), "", "");
    }

    /** Returns a string representation that omits the secret key. */
    @Override
    public String toString() {
        return "CurveKeys" + memberKeys;
    }
}
