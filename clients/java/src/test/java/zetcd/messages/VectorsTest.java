package zetcd.messages;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import zetcd.tool.Json;

/** Checks that every frame in the protocol's test vectors decodes as specified and re-encodes to the same bytes. */
class VectorsTest {
    private static final int HEADER_BYTES = 16;

    private static Stream<Map<?, ?>> vectors(String file) throws IOException {
        return vectors(file, "vectors");
    }

    private static Stream<Map<?, ?>> vectors(String file, String list) throws IOException {
        Path path = Path.of(System.getProperty("protocol"), "vectors", file);
        Map<?, ?> content = (Map<?, ?>) Json.parse(Files.readString(path));
        return ((List<?>) content.get(list)).stream().map(each -> (Map<?, ?>) each);
    }

    @TestFactory
    Stream<DynamicTest> frames() throws IOException {
        return vectors("codec.json").map(each -> dynamicTest((String) each.get("name"), () -> check(each)));
    }

    @TestFactory
    Stream<DynamicTest> unreadable() throws IOException {
        return vectors("codec.json", "unreadable").map(each -> dynamicTest((String) each.get("name"), () -> {
            byte[] bytes = HexFormat.of().parseHex((String) each.get("frame"));
            assertThrows(MalformedException.class, () -> Frame.decode(bytes).body(Message.class), each.toString());
        }));
    }

    private static void check(Map<?, ?> vector) {
        byte[] bytes = HexFormat.of().parseHex((String) vector.get("frame"));
        Map<?, ?> header = (Map<?, ?>) vector.get("header");
        Frame frame = Frame.decode(bytes);
        assertEquals(header.get("type"), (long) frame.type());
        assertEquals(header.get("request_id"), Long.toUnsignedString(frame.requestId()));
        assertEquals(header.get("deadline_ms"), frame.deadlineMillis());
        byte[] body = {};
        if (vector.get("message") != null) {
            Message message = frame.body(Message.class);
            assertEquals(vector.get("message"), message.getClass().getSimpleName());
            Packer meaning = new Packer();
            pack(vector.get("body"), meaning);
            assertEquals(Messages.read(new Unpacker(meaning.toBytes(), 0), Message.class), message);
            body = message.toBytes();
            if (Boolean.FALSE.equals(vector.get("canonical"))) {
                assertEquals(vector.get("canonical_body"), HexFormat.of().formatHex(body));
            }
        }
        if (Boolean.TRUE.equals(vector.get("canonical"))) {
            assertArrayEquals(bytes, Frame.encode(frame.type(), frame.requestId(), frame.deadlineMillis(), body));
        }
    }

    private static void pack(Object value, Packer out) {
        switch (value) {
            case List<?> list -> {
                out.array(list.size());
                list.forEach(each -> pack(each, out));
            }
            case Map<?, ?> map when map.get("hex") instanceof String hex ->
                out.bytes(Bytes.of(HexFormat.of().parseHex(hex)));
            case Map<?, ?> map when map.get("int") instanceof String number && number.startsWith("-") ->
                out.integer(Long.parseLong(number));
            case Map<?, ?> map -> out.unsigned(Long.parseUnsignedLong((String) map.get("int")));
            case String text -> out.string(text);
            case Boolean flag -> out.bool(flag);
            case null -> out.nullable(null);
            default -> out.integer((Long) value);
        }
    }

    /**
     * Frames that a server rejects must not crash the decoder. Each one must either be decoded or be rejected as
     * malformed.
     */
    @TestFactory
    Stream<DynamicTest> refusals() throws IOException {
        return vectors("server.json")
                .filter(each -> each.get("frame") != null)
                .map(each -> dynamicTest((String) each.get("name"), () -> {
                    byte[] bytes = HexFormat.of().parseHex((String) each.get("frame"));
                    if ("body".equals(each.get("refused")) && bytes.length > HEADER_BYTES) {
                        readOrRefuse(bytes);
                    }
                }));
    }

    private static void readOrRefuse(byte[] bytes) {
        try {
            Frame.decode(bytes).body(Message.class);
        } catch (MalformedException _) {
            return; // Any other exception fails the test.
        }
    }

    /** A truncated message is rejected no matter where it is cut off. */
    @Test
    void truncated() throws IOException {
        vectors("codec.json").filter(each -> each.get("message") != null).forEach(each -> {
            byte[] bytes = HexFormat.of().parseHex((String) each.get("frame"));
            for (int length = HEADER_BYTES; length < bytes.length; length++) {
                byte[] part = Arrays.copyOf(bytes, length);
                assertThrows(MalformedException.class, () -> Frame.decode(part).body(Message.class));
            }
        });
    }

    /** A frame with a million nested arrays is rejected quickly and without overflowing the stack. */
    @Test
    void nestedTooDeep() {
        byte[] bytes = new byte[1_000_000];
        Arrays.fill(bytes, (byte) 0x91);
        byte[] header = Frame.encode(Frame.RES, 1);
        System.arraycopy(header, 0, bytes, 0, header.length);
        assertThrows(MalformedException.class, () -> Frame.decode(bytes).body(Message.class));
        // Repeat the check with the nested arrays inside an unknown field.
        byte[] put = new PutRequest(Bytes.of("a")).toBytes();
        System.arraycopy(put, 0, bytes, header.length, put.length);
        bytes[header.length] = (byte) 0x9f;
        assertThrows(MalformedException.class, () -> Frame.decode(bytes).body(Message.class));
    }
}
