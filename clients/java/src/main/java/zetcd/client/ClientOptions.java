package zetcd.client;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Executor;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The immutable configuration of a client.
 *
 * @param endpoints the member addresses in the form {@code tcp://host:port}, which are tried in order
 * @param timeout the time limit for a call, including all retries
 * @param connectTimeout how long to wait for a member to respond before trying the next one
 * @param user the user to log in as, or an empty string to skip logging in
 * @param password the user's password
 * @param curve the keys for encrypted connections, or null to disable encryption
 * @param clientName the name that identifies this client in the members' logs
 * @param callsMax the maximum number of outstanding calls; additional calls fail immediately
 * @param answerBytesMax the maximum size in bytes of a response, or of the watch events for a single revision
 * @param executor the executor that runs callbacks attached to the client's futures
 * @param keyFiles the key files, or null for none; they are read before each connection and override {@code curve}
 * @param logger the logger for client events, or null to disable logging; it is called on the client's thread
 * @param follow whether the client learns the members' advertised URLs, and turns to them when none of its endpoints
 * serves; if null, it does so if it has several endpoints, and the members advertise one of them that is not loopback
 */
public record ClientOptions(
        List<String> endpoints,
        Duration timeout,
        Duration connectTimeout,
        String user,
        String password,
        CurveKeys curve,
        String clientName,
        int callsMax,
        int answerBytesMax,
        Executor executor,
        KeyFiles keyFiles,
        System.Logger logger,
        Boolean follow) {
    private static final int DEFAULT_PORT = 2382;
    private static final Duration TIMEOUT_MAX = Duration.ofMillis(0xffffffffL);
    private static final Pattern ENDPOINT =
            Pattern.compile("(?:tcp://)?(\\[[0-9A-Fa-f:.%]+\\]|[^\\s:/\\[\\]]+)(?::(\\d{1,5}))?/?");

    /** Validates the options. */
    public ClientOptions {
        endpoints = endpoints.stream().map(ClientOptions::endpoint).distinct().toList();
        if (endpoints.isEmpty()) {
            throw new IllegalArgumentException("endpoints: at least one is needed");
        }
        check("timeout", timeout);
        check("connectTimeout", connectTimeout);
        Objects.requireNonNull(user, "user");
        Objects.requireNonNull(password, "password");
        if (user.isEmpty() && !password.isEmpty()) {
            throw new IllegalArgumentException("password: it needs a user");
        }
        Objects.requireNonNull(clientName, "clientName");
        Objects.requireNonNull(executor, "executor");
        if (callsMax < 1 || answerBytesMax < 1) {
            throw new IllegalArgumentException("callsMax, answerBytesMax: must be positive");
        }
    }

    /** Creates options that leave it to the member list whether the client follows the membership. */
    public ClientOptions(List<String> endpoints, Duration timeout, Duration connectTimeout, String user,
            String password, CurveKeys curve, String clientName, int callsMax, int answerBytesMax, Executor executor,
            KeyFiles keyFiles, System.Logger logger) {
        this(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax, answerBytesMax, executor,
                keyFiles, logger, null);
    }

    /** Creates options without key files or a logger. */
    public ClientOptions(List<String> endpoints, Duration timeout, Duration connectTimeout, String user,
            String password, CurveKeys curve, String clientName, int callsMax, int answerBytesMax, Executor executor) {
        this(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax, answerBytesMax, executor,
                null, null);
    }

    /** Creates default options for the given endpoints, with a call timeout of 5 s and a connect timeout of 2 s. */
    public ClientOptions(String... endpoints) {
        this(List.of(endpoints), Duration.ofSeconds(5), Duration.ofSeconds(2), "", "", null, "zetcd-java", 10_000,
                256 << 20, Threads.CALLBACKS);
    }

    static Duration check(String name, Duration value) {
        if (value.isNegative() || value.isZero() || value.compareTo(TIMEOUT_MAX) > 0) {
            throw new IllegalArgumentException(name + ": " + value + " is not in 1 ns..49 days");
        }
        return value;
    }

    static String endpoint(String text) {
        Matcher match = ENDPOINT.matcher(text.strip());
        int port = match.matches() && match.group(2) != null ? Integer.parseInt(match.group(2)) : DEFAULT_PORT;
        if (!match.matches() || port < 1 || port > 65_535) {
            throw new IllegalArgumentException("endpoint: \"" + text + "\" is not tcp://host:port");
        }
        return "tcp://" + match.group(1) + ":" + port;
    }

    /** Returns a copy with the given call timeout. */
    public ClientOptions withTimeout(Duration timeout) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger, follow);
    }

    /** Returns a copy with the given connect timeout. */
    public ClientOptions withConnectTimeout(Duration connectTimeout) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger, follow);
    }

    /** Returns a copy that does or does not follow the cluster to the members' advertised URLs. */
    public ClientOptions withFollow(boolean follow) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger, follow);
    }

    /** Returns a copy with the given login credentials. */
    public ClientOptions withUser(String user, String password) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger, follow);
    }

    /** Returns a copy that uses the given keys to encrypt connections. */
    public ClientOptions withCurve(CurveKeys curve) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, null, logger, follow);
    }

    /**
     * Returns a copy that encrypts connections using key files created by {@code zetcd keys}. The files are reread
     * for each connection, so a running program picks up new keys.
     *
     * @param serverKeysFile the file containing the members' public keys
     * @param keyFile the file containing this client's secret key, or null to generate a new key pair for each
     * connection
     * @throws IllegalArgumentException if a file cannot be read or does not contain the expected key
     */
    public ClientOptions withKeyFiles(Path serverKeysFile, Path keyFile) {
        KeyFiles files = new KeyFiles(serverKeysFile, keyFile);
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, files.read(), clientName, callsMax,
                answerBytesMax, executor, files, logger, follow);
    }

    /** Returns a copy that logs connections, fences, lost leases and failed lock releases to the given logger. */
    public ClientOptions withLogger(System.Logger logger) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger, follow);
    }

    /** Returns a copy with the given limits on outstanding calls and response size. */
    public ClientOptions withLimits(int callsMax, int answerBytesMax) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger, follow);
    }

    /** Returns a copy that uses the given executor to run callbacks attached to the client's futures. */
    public ClientOptions withExecutor(Executor executor) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger, follow);
    }

    /** Returns a string representation that omits the password. */
    @Override
    public String toString() {
        return "ClientOptions[endpoints=" + endpoints + ", timeout=" + timeout + ", user=" + user + "]";
    }
}
