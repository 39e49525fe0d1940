package zetcd.tool;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Collectors;

/**
 * Generates the Java types in the {@code zetcd.messages} package from {@code protocol/schema.json}.
 *
 * <p>Each message becomes a record, and each enumeration becomes an enum. Messages that can appear in the same frame
 * type or field implement a common sealed interface.
 */
public final class Generate {
    private static final String REQUEST = "Request";
    private static final String RESPONSE = "Response";
    private static final String OPERATION = "Operation";
    private static final String RESULT = "OperationResponse";

    private final Path folder;
    private final Map<String, Object> schema;
    /** Maps each message name to the sealed interfaces that the message implements. */
    private final Map<String, List<String>> families = new TreeMap<>();

    private Generate(Path folder, Map<String, Object> schema) {
        this.folder = folder;
        this.schema = schema;
    }

    /** Runs the generator. The arguments are the schema path and the output directory. */
    public static void main(String[] arguments) throws IOException {
        Object schema = Json.parse(Files.readString(Path.of(arguments[0])));
        Path folder = Path.of(arguments[1], "zetcd", "messages");
        Files.createDirectories(folder);
        new Generate(folder, object(schema)).run();
    }

    private void run() throws IOException {
        List<String> requests = names(frame("REQ").get("client_sends"));
        List<String> responses = names(frame("RES").get("server_sends"));
        family(REQUEST, "What a client may ask for.", "", requests);
        family(RESPONSE, "What answers a {@link Request}.", HEADER, responses);
        family(OPERATION, "A part of a transaction.", "", options("TxnRequest", "success"));
        family(RESULT, "What came of an {@link Operation}.", HEADER, options("TxnResponse", "responses"));
        for (Map.Entry<String, Object> entry : object(schema.get("enums")).entrySet()) {
            write(entry.getKey(), enumeration(entry.getKey(), object(entry.getValue())));
        }
        write("ErrorKind", errors());
        write("Messages", reader());
        write("Repeatable", repeatable());
        for (Map.Entry<String, Object> entry : object(schema.get("messages")).entrySet()) {
            write(entry.getKey(), new RecordSource(entry.getKey(), object(entry.getValue()), families).text());
        }
    }

    private static final String HEADER = """
                /** Returns the response header, which includes the store's revision. */
                ResponseHeader header();
            """;

    private Map<String, Object> frame(String name) {
        return list(schema.get("frames")).stream()
                .map(Generate::object)
                .filter(each -> name.equals(each.get("name")))
                .findFirst()
                .orElseThrow();
    }

    /** Returns the names of the message types that are allowed in a {@code one_of} array field. */
    private List<String> options(String message, String field) {
        Map<String, Object> described = object(object(schema.get("messages")).get(message));
        for (Object each : list(described.get("fields"))) {
            if (field.equals(object(each).get("name"))) {
                Object array = object(object(each).get("type")).get("array");
                return list(object(array).get("one_of")).stream()
                        .map(option -> (String) object(option).get("message"))
                        .toList();
            }
        }
        throw new IllegalStateException(message + "." + field);
    }

    private void family(String name, String about, String body, List<String> members) throws IOException {
        members.forEach(each -> families.computeIfAbsent(each, _ -> new ArrayList<>()).add(name));
        String permits = String.join(",\n                ", members);
        write(name, """
                package zetcd.messages;

                /** %s */
                public sealed interface %s extends Message
                        permits %s {
                %s}
                """.formatted(about, name, permits, body));
    }

    private static String enumeration(String name, Map<String, Object> described) {
        String constants = object(described.get("values")).entrySet().stream()
                .map(each -> "    /** Number %2$s. */\n    %1$s(%2$s),\n".formatted(each.getKey(), each.getValue()))
                .collect(Collectors.joining());
        return """
                package zetcd.messages;

                /** %s */
                public enum %2$s {
                %3$s    /** A value of a later version of the protocol. It cannot be sent. */
                    UNRECOGNIZED(-1);

                    private final int number;

                    %2$s(int number) {
                        this.number = number;
                    }

                    int number() {
                        if (this == UNRECOGNIZED) {
                            throw new IllegalArgumentException("%2$s.UNRECOGNIZED cannot be sent");
                        }
                        return number;
                    }

                    static %2$s of(long number) {
                        for (%2$s each : values()) {
                            if (each.number == number) {
                                return each;
                            }
                        }
                        return UNRECOGNIZED;
                    }
                }
                """.formatted(javadoc((String) described.get("about")), name, constants);
    }

    private String errors() {
        String constants = list(schema.get("errors")).stream()
                .map(Generate::object)
                .map(each -> "    /** {@code %s} */\n    %s(%s, %s),\n".formatted(
                        each.get("text"), constant((String) each.get("name")), each.get("number"),
                        Json.write(each.get("text"))))
                .collect(Collectors.joining());
        return """
                package zetcd.messages;

                /** The errors defined by the protocol, each identified by a number. */
                public enum ErrorKind {
                %s    /** An error that this version does not know. */
                    UNRECOGNIZED(0, "");

                    private final int number;
                    private final String text;

                    ErrorKind(int number, String text) {
                        this.number = number;
                        this.text = text;
                    }

                    /** Returns the error's number in the protocol's error catalog. */
                    public int number() {
                        return number;
                    }

                    /** Returns the error message. It matches etcd's message if etcd has an equivalent error. */
                    public String text() {
                        return text;
                    }

                    /** Looks up an error by number, falling back to its message text. */
                    public static ErrorKind of(long number, String text) {
                        for (ErrorKind each : values()) {
                            if (each.number == number && number != 0) {
                                return each;
                            }
                        }
                        for (ErrorKind each : values()) {
                            if (each.text.equals(text)) {
                                return each;
                            }
                        }
                        return UNRECOGNIZED;
                    }
                }
                """.formatted(constants);
    }

    private String reader() {
        String cases = object(schema.get("messages")).entrySet().stream()
                .filter(each -> object(each.getValue()).get("tag") != null)
                .map(each -> "            case %1$s.TAG -> %1$s.read(in);\n".formatted(each.getKey()))
                .collect(Collectors.joining());
        return """
                package zetcd.messages;

                /** Decodes tagged messages, using the tag to determine their type. */
                public final class Messages {
                    private Messages() {}

                    /**
                     * Decodes a message of the given type or one of its subtypes.
                     *
                     * @throws MalformedException if the message is invalid or has a different type
                     */
                    public static <T extends Message> T read(Unpacker in, Class<T> family) {
                        int tag = in.peekTag();
                        Message found = switch (tag) {
                %s            default -> throw new MalformedException("a message has the unknown tag " + tag);
                        };
                        if (!family.isInstance(found)) {
                            throw new MalformedException("a message with the tag " + tag + " is not expected here");
                        }
                        return family.cast(found);
                    }
                }
                """.formatted(cases);
    }

    private String repeatable() {
        String tests = list(schema.get("requests")).stream()
                .map(Generate::object)
                .filter(each -> "always".equals(each.get("repeat")))
                .map(each -> "request instanceof " + each.get("request"))
                .collect(Collectors.joining("\n                || "));
        return """
                package zetcd.messages;

                /** Identifies idempotent requests. */
                public final class Repeatable {
                    private Repeatable() {}

                    /** Returns whether a request is always safe to resend. */
                    public static boolean isRepeatable(Request request) {
                        return %s;
                    }
                }
                """.formatted(tests);
    }

    private void write(String name, String text) throws IOException {
        Path path = folder.resolve(name + ".java");
        // Skip unchanged files to preserve their modification times and avoid recompiling them.
        if (!Files.exists(path) || !Files.readString(path).equals(text)) {
            Files.writeString(path, text);
        }
    }

    /**
     * Converts a name to upper snake case. For example, {@code LeaseTTLTooLarge} becomes {@code LEASE_TTL_TOO_LARGE}.
     */
    private static String constant(String name) {
        return name.replaceAll("(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "_").toUpperCase(Locale.ROOT);
    }

    /** Converts a Markdown description from the schema to Javadoc. */
    static String javadoc(String about) {
        String plain = about.replaceAll("\\[([^\\]]*)\\]\\(#[^)]*\\)", "$1")
                .replace("&", "&amp;")
                .replace("<", "&lt;")
                .replace(">", "&gt;");
        return plain.replaceAll("`([^`]*)`", "{@code $1}").replace("`", "").replace("\n", "\n * ");
    }

    @SuppressWarnings("unchecked")
    static Map<String, Object> object(Object value) {
        return (Map<String, Object>) value;
    }

    @SuppressWarnings("unchecked")
    static List<Object> list(Object value) {
        return (List<Object>) value;
    }

    private static List<String> names(Object value) {
        return list(value).stream().map(String.class::cast).toList();
    }
}
