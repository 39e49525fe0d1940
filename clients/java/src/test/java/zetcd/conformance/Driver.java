package zetcd.conformance;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import zetcd.client.ClientOptions;
import zetcd.client.Lease;
import zetcd.client.Lock;
import zetcd.client.Requests;
import zetcd.client.Watch;
import zetcd.client.ZetcdClient;
import zetcd.client.ZetcdException;
import zetcd.messages.AuthenticateRequest;
import zetcd.messages.AuthenticateResponse;
import zetcd.messages.Event;
import zetcd.messages.KeyValue;
import zetcd.messages.RangeResponse;
import zetcd.messages.WatchCreateRequest;
import zetcd.tool.Json;

/** Reads protocol/conformance commands from standard input and writes the results to standard output. */
public final class Driver {
    private static final PrintStream OUT = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    /** Runs blocking commands. */
    private static final Executor THREADS = Executors.newCachedThreadPool();

    private final ZetcdClient client;
    private volatile Watch watch;
    private CompletableFuture<Lease> lease;
    /** The most recently acquired lock for each handle. */
    private final Map<Object, Lock> locks = new ConcurrentHashMap<>();

    private Driver(ZetcdClient client) {
        this.client = client;
    }

    /** Processes commands until the end of the input. */
    public static void main(String[] arguments) throws IOException {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        Driver driver = null;
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            Map<?, ?> command = (Map<?, ?>) Json.parse(line);
            Object id = command.get("id");
            String what = (String) command.get("do");
            if (what.equals("open") || what.equals("close")) {
                if (driver != null) {
                    driver.client.close();
                }
                driver = what.equals("open") ? new Driver(open(command)) : null;
                answer(id, "ok", Map.of());
            } else if (driver != null) {
                driver.run(what, command).whenComplete((result, error) -> answer(id, result, error));
            }
        }
        System.exit(0);
    }

    private static ZetcdClient open(Map<?, ?> command) {
        String[] endpoints = ((List<?>) command.get("endpoints")).toArray(String[]::new);
        Duration timeout = Duration.ofMillis((Long) command.get("timeout_ms"));
        ClientOptions options = new ClientOptions(endpoints).withTimeout(timeout);
        if (command.get("user") instanceof String user) {
            options = options.withUser(user, (String) command.get("password"));
        }
        if (command.get("server_keys_file") instanceof String members) {
            Path own = command.get("key_file") instanceof String file ? Path.of(file) : null;
            options = options.withKeyFiles(Path.of(members), own);
        }
        if (command.get("follow") instanceof Boolean follow) {
            options = options.withFollow(follow);
        }
        return new ZetcdClient(options);
    }

    private static void answer(Object id, Object result, Throwable error) {
        Throwable cause = error instanceof CompletionException ? error.getCause() : error;
        if (cause == null) {
            answer(id, "ok", result);
        } else {
            boolean isUnknown = !(cause instanceof ZetcdException known) || known.mayHaveHappened();
            answer(id, "error", Map.of("outcome", isUnknown ? "unknown" : "none", "text", cause.toString()));
        }
    }

    private static synchronized void answer(Object id, String kind, Object result) {
        Map<String, Object> line = new LinkedHashMap<>();
        line.put("id", id);
        line.put(kind, result);
        OUT.println(Json.write(line));
    }

    private CompletableFuture<?> run(String what, Map<?, ?> command) {
        String key = (String) command.get("key");
        Object handle = command.containsKey("handle") ? command.get("handle") : key;
        Lock acquired = handle == null ? null : locks.get(handle);
        return switch (what) {
            case "put" -> client.put(key, (String) command.get("value"))
                    .thenApply(done -> Map.of("revision", Long.toString(done.header().revision())));
            case "authenticate" -> client.call(new AuthenticateRequest((String) command.get("user"))
                            .withPassword((String) command.get("password")), AuthenticateResponse.class)
                    .thenApply(_ -> Map.of());
            case "get" -> client.get(key).thenApply(Driver::described);
            case "watch" -> watch(Requests.watch(key)
                    .withStartRevision(command.get("start_revision") instanceof String start ? Long.parseLong(start) : 0)
                    .withNeedLeader(command.get("need_leader") == Boolean.TRUE));
            case "lock", "try_lock" -> livingLease(command).thenCompose(each -> lock(each.lock(key), handle, command));
            case "unlock" -> acquired == null
                    ? CompletableFuture.completedFuture(Map.of())
                    : acquired.release().thenApply(_ -> Map.of());
            case "is_held" -> CompletableFuture.completedFuture(Map.of("held", acquired != null && acquired.isHeld()));
            case "end_lease" -> endLease();
            case "has_fence" -> CompletableFuture.completedFuture(Map.of("fence", client.hasFence()));
            case "events" -> CompletableFuture.supplyAsync(() -> events((Long) command.get("count")), THREADS);
            default -> CompletableFuture.failedFuture(new IllegalArgumentException("unknown command " + what));
        };
    }

    private static Map<String, Object> described(RangeResponse found) {
        List<Object> kvs = new ArrayList<>();
        for (KeyValue kv : found.kvs()) {
            kvs.add(Map.of("key", kv.key().toString(), "value", kv.value().toString()));
        }
        return Map.of("revision", Long.toString(found.header().revision()), "kvs", kvs);
    }

    private CompletableFuture<Lease> livingLease(Map<?, ?> command) {
        if (lease == null || lease.isCompletedExceptionally() || lease.isDone() && lease.join().isLost()) {
            lease = client.lease(Duration.ofSeconds(command.get("ttl") instanceof Long ttl ? ttl : 3600));
        }
        return lease;
    }

    private CompletableFuture<?> endLease() {
        CompletableFuture<?> ended =
                lease == null ? CompletableFuture.completedFuture(null) : lease.thenAcceptAsync(Lease::close, THREADS);
        lease = null;
        return ended.thenApply(_ -> Map.of());
    }

    private CompletableFuture<?> lock(Lock lock, Object handle, Map<?, ?> command) {
        CompletableFuture<?> taken = command.get("do").equals("lock") ? lock.acquire() : lock.tryAcquire();
        if (command.get("wait_ms") instanceof Long millis) {
            taken.orTimeout(millis, TimeUnit.MILLISECONDS);
        }
        return taken.thenApply(result -> {
            if (!Boolean.FALSE.equals(result)) {
                locks.put(handle, lock);
            }
            long token = result instanceof Long given ? given : lock.fencingToken();
            return Map.of("token", Long.toString(token), "key", lock.key().toString());
        });
    }

    private CompletableFuture<?> watch(WatchCreateRequest request) {
        return client.watch(request).thenApply(made -> {
            watch = made;
            return Map.of();
        });
    }

    private Map<String, Object> events(long count) {
        List<Object> taken = new ArrayList<>();
        for (Iterator<Event> events = watch.iterator(); taken.size() < count; ) {
            taken.add(described(events.next()));
        }
        return Map.of("events", taken);
    }

    private static Map<String, Object> described(Event event) {
        return Map.of(
                "type", event.type().name(),
                "key", event.kv().key().toString(),
                "revision", Long.toString(event.kv().modRevision()));
    }
}
