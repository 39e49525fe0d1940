package zetcd.conformance;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import zetcd.client.ClientOptions;
import zetcd.client.CurveKeys;
import zetcd.client.Lock;
import zetcd.client.Requests;
import zetcd.client.Watch;
import zetcd.client.WatchUpdate;
import zetcd.client.ZetcdClient;
import zetcd.client.ZetcdException;
import zetcd.messages.Event;
import zetcd.messages.KeyValue;
import zetcd.messages.RangeResponse;
import zetcd.messages.WatchCreateRequest;
import zetcd.tool.Json;

/** Takes the commands of protocol/conformance from standard input, and answers on standard output. */
public final class Driver {
    private static final PrintStream OUT = new PrintStream(System.out, true, StandardCharsets.UTF_8);

    private final ZetcdClient client;
    private volatile Watch watch;
    private final Deque<Event> unread = new ArrayDeque<>();

    private Driver(ZetcdClient client) {
        this.client = client;
    }

    /** Runs until the input ends. */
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

    private static ZetcdClient open(Map<?, ?> command) throws IOException {
        String[] endpoints = ((List<?>) command.get("endpoints")).toArray(String[]::new);
        Duration timeout = Duration.ofMillis((Long) command.get("timeout_ms"));
        ClientOptions options = new ClientOptions(endpoints).withTimeout(timeout);
        if (command.get("user") instanceof String user) {
            options = options.withUser(user, (String) command.get("password"));
        }
        if (command.get("server_keys_file") instanceof String members) {
            options = options.withCurve(command.get("key_file") instanceof String own
                    ? new CurveKeys(keysIn(members), keysIn(own.replaceAll("key$", "pub")).get(0), keysIn(own).get(0))
                    : new CurveKeys(keysIn(members), "", ""));
        }
        return new ZetcdClient(options);
    }

    private static List<String> keysIn(String file) throws IOException {
        return Files.readAllLines(Path.of(file)).stream()
                .filter(line -> line.startsWith("curve-"))
                .map(line -> line.split(" ")[1])
                .toList();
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
        return switch (what) {
            case "put" -> client.put(key, (String) command.get("value"))
                    .thenApply(done -> Map.of("revision", Long.toString(done.header().revision())));
            case "get" -> client.get(key).thenApply(Driver::described);
            case "watch" -> watch(Requests.watch(key)
                    .withStartRevision(command.get("start_revision") instanceof String start ? Long.parseLong(start) : 0)
                    .withNeedLeader(command.get("need_leader") == Boolean.TRUE));
            case "lock", "try_lock" -> lock(key, what.equals("lock"));
            case "events" -> events(((Long) command.get("count")).intValue());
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

    private CompletableFuture<?> lock(String name, boolean waits) {
        return client.lease(Duration.ofHours(1)).thenCompose(lease -> {
            Lock lock = lease.lock(name);
            CompletableFuture<?> taken = waits ? lock.acquire() : lock.tryAcquire();
            return taken.thenApply(done -> Map.of("token", Long.toString(lock.fencingToken())));
        });
    }

    private CompletableFuture<?> watch(WatchCreateRequest request) {
        return client.watch(request).thenApply(made -> {
            watch = made;
            return Map.of();
        });
    }

    private CompletableFuture<Object> events(int count) {
        synchronized (unread) {
            try {
                WatchUpdate update = null;
                do {
                    unread.addAll(update == null ? List.of() : update.events());
                    update = unread.size() < count ? watch.poll() : null;
                } while (update != null);
            } catch (ZetcdException error) {
                return CompletableFuture.failedFuture(error);
            }
            if (unread.size() >= count) {
                List<Object> taken = new ArrayList<>();
                for (int i = 0; i < count; i++) {
                    taken.add(described(unread.remove()));
                }
                return CompletableFuture.completedFuture(Map.of("events", taken));
            }
        }
        return watch.ready().thenCompose(ready -> events(count));
    }

    private static Map<String, Object> described(Event event) {
        return Map.of(
                "type", event.type().name(),
                "key", event.kv().key().toString(),
                "revision", Long.toString(event.kv().modRevision()));
    }
}
