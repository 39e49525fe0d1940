package zetcd.client;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Executor;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * What a client is told once.
 *
 * @param endpoints {@code tcp://host:port} of members, tried in turn
 * @param timeout how long a call may take, all attempts together
 * @param connectTimeout how long a member may take to answer before the next one is tried
 * @param user who logs in; empty = nobody
 * @param password of the user
 * @param curve keys for encrypted connections; null = nothing is encrypted
 * @param clientName what the members' logs say
 * @param callsMax unanswered calls at the same time; further ones fail at once
 * @param answerBytesMax largest answer, in bytes, and largest change of one revision in a watch
 * @param executor runs what hangs on the futures of the client
 * @param keyFiles are read before each connection, and replace {@code curve}; null = there are none
 * @param logger takes the client's events, on the client's thread; null = nothing is logged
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
        System.Logger logger) {
    private static final int DEFAULT_PORT = 2382;
    private static final Duration TIMEOUT_MAX = Duration.ofMillis(0xffffffffL);
    private static final Pattern ENDPOINT =
            Pattern.compile("(?:tcp://)?(\\[[0-9A-Fa-f:.%]+\\]|[^\\s:/\\[\\]]+)(?::(\\d{1,5}))?/?");

    /** Checks everything. */
    public ClientOptions {
        endpoints = endpoints.stream().map(ClientOptions::endpoint).distinct().toList();
        if (endpoints.isEmpty()) {
            throw new IllegalArgumentException("endpoints: at least one is needed");
        }
        check("timeout", timeout);
        check("connectTimeout", connectTimeout);
        Objects.requireNonNull(user, "user");
        Objects.requireNonNull(password, "password");
        Objects.requireNonNull(clientName, "clientName");
        Objects.requireNonNull(executor, "executor");
        if (callsMax < 1 || answerBytesMax < 1) {
            throw new IllegalArgumentException("callsMax, answerBytesMax: must be positive");
        }
    }

    /** Takes everything but key files and a logger. */
    public ClientOptions(List<String> endpoints, Duration timeout, Duration connectTimeout, String user,
            String password, CurveKeys curve, String clientName, int callsMax, int answerBytesMax, Executor executor) {
        this(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax, answerBytesMax, executor,
                null, null);
    }

    /** Takes endpoints and leaves the rest at its default: 5 s for a call, 2 s for a connection. */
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

    private static String endpoint(String text) {
        Matcher match = ENDPOINT.matcher(text.strip());
        int port = match.matches() && match.group(2) != null ? Integer.parseInt(match.group(2)) : DEFAULT_PORT;
        if (!match.matches() || port < 1 || port > 65_535) {
            throw new IllegalArgumentException("endpoint: \"" + text + "\" is not tcp://host:port");
        }
        return "tcp://" + match.group(1) + ":" + port;
    }

    /** Returns a copy with another time for calls. */
    public ClientOptions withTimeout(Duration timeout) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger);
    }

    /** Returns a copy with another time for connections. */
    public ClientOptions withConnectTimeout(Duration connectTimeout) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger);
    }

    /** Returns a copy that logs in. */
    public ClientOptions withUser(String user, String password) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger);
    }

    /** Returns a copy with encrypted connections. */
    public ClientOptions withCurve(CurveKeys curve) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, null, logger);
    }

    /**
     * Returns a copy that encrypts with the keys in files of {@code zetcd keys}. They are read again for each
     * connection, so a running program follows a change of keys.
     *
     * @param serverKeysFile holds the public keys of the members
     * @param keyFile holds the secret key of this client; null = a new pair for each connection
     * @throws IllegalArgumentException a file cannot be read, or holds no such key
     */
    public ClientOptions withKeyFiles(Path serverKeysFile, Path keyFile) {
        KeyFiles files = new KeyFiles(serverKeysFile, keyFile);
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, files.read(), clientName, callsMax,
                answerBytesMax, executor, files, logger);
    }

    /** Returns a copy that logs its connections, fences, lost leases and failed releases. */
    public ClientOptions withLogger(System.Logger logger) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger);
    }

    /** Returns a copy with other limits. */
    public ClientOptions withLimits(int callsMax, int answerBytesMax) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger);
    }

    /** Returns a copy that runs what hangs on its futures elsewhere. */
    public ClientOptions withExecutor(Executor executor) {
        return new ClientOptions(endpoints, timeout, connectTimeout, user, password, curve, clientName, callsMax,
                answerBytesMax, executor, keyFiles, logger);
    }

    /** Leaves the password out. */
    @Override
    public String toString() {
        return "ClientOptions[endpoints=" + endpoints + ", timeout=" + timeout + ", user=" + user + "]";
    }
}
