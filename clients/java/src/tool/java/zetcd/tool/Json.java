package zetcd.tool;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Reads and writes JSON for the generator, the tests and the conformance driver. This class is not part of the
 * library.
 *
 * <p>JSON objects are represented as {@link Map}, arrays as {@link List}, integers as {@link Long}, and null as a
 * null reference.
 */
public final class Json {
    private final String text;
    private int position;

    private Json(String text) {
        this.text = text;
    }

    /**
     * Parses a single JSON value.
     *
     * @throws IllegalArgumentException if the text is not valid JSON
     */
    public static Object parse(String text) {
        Json json = new Json(text);
        Object value = json.value();
        json.space();
        if (json.position < text.length()) {
            throw json.wrong("the end");
        }
        return value;
    }

    /** Serializes a value as a single line of JSON. */
    public static String write(Object value) {
        StringBuilder out = new StringBuilder();
        write(value, out);
        return out.toString();
    }

    private static void write(Object value, StringBuilder out) {
        switch (value) {
            case Map<?, ?> map -> {
                String separator = "{";
                for (Map.Entry<?, ?> entry : map.entrySet()) {
                    out.append(separator);
                    write(entry.getKey(), out);
                    out.append(": ");
                    write(entry.getValue(), out);
                    separator = ", ";
                }
                out.append(map.isEmpty() ? "{}" : "}");
            }
            case Iterable<?> list -> {
                String separator = "";
                out.append('[');
                for (Object each : list) {
                    out.append(separator);
                    write(each, out);
                    separator = ", ";
                }
                out.append(']');
            }
            case CharSequence characters -> quote(characters, out);
            case null, default -> out.append(value);
        }
    }

    private static void quote(CharSequence characters, StringBuilder out) {
        out.append('"');
        for (int i = 0; i < characters.length(); i++) {
            char each = characters.charAt(i);
            if (each == '"' || each == '\\') {
                out.append('\\').append(each);
            } else if (each < ' ') {
                out.append(String.format("\\u%04x", (int) each));
            } else {
                out.append(each);
            }
        }
        out.append('"');
    }

    private Object value() {
        space();
        char first = peek();
        return switch (first) {
            case '{' -> object();
            case '[' -> array();
            case '"' -> string();
            default -> word();
        };
    }

    private Map<String, Object> object() {
        Map<String, Object> found = new LinkedHashMap<>();
        position++;
        space();
        while (peek() != '}') {
            String name = string();
            expect(':');
            found.put(name, value());
            space();
            if (peek() != '}') {
                expect(',');
                space();
            }
        }
        position++;
        return found;
    }

    private List<Object> array() {
        List<Object> found = new ArrayList<>();
        position++;
        space();
        while (peek() != ']') {
            found.add(value());
            space();
            if (peek() != ']') {
                expect(',');
            }
        }
        position++;
        return found;
    }

    private String string() {
        StringBuilder found = new StringBuilder();
        expect('"');
        while (peek() != '"') {
            char each = text.charAt(position++);
            found.append(each == '\\' ? escaped() : each);
        }
        position++;
        return found.toString();
    }

    private char escaped() {
        char each = text.charAt(position++);
        return switch (each) {
            case 'n' -> '\n';
            case 't' -> '\t';
            case 'r' -> '\r';
            case 'b' -> '\b';
            case 'f' -> '\f';
            case 'u' -> {
                position += 4;
                yield (char) Integer.parseInt(text.substring(position - 4, position), 16);
            }
            default -> each;
        };
    }

    private Object word() {
        int begin = position;
        while (position < text.length() && isPartOfWord(text.charAt(position))) {
            position++;
        }
        String word = text.substring(begin, position);
        return switch (word) {
            case "true" -> true;
            case "false" -> false;
            case "null" -> null;
            case "" -> throw wrong("a value");
            default -> word.matches("-?\\d+") ? (Object) Long.valueOf(word) : Double.valueOf(word);
        };
    }

    private static boolean isPartOfWord(char each) {
        return Character.isLetterOrDigit(each) || "+-.".indexOf(each) >= 0;
    }

    private void space() {
        while (position < text.length() && Character.isWhitespace(text.charAt(position))) {
            position++;
        }
    }

    private char peek() {
        if (position >= text.length()) {
            throw wrong("more");
        }
        return text.charAt(position);
    }

    private void expect(char wanted) {
        space();
        if (peek() != wanted) {
            throw wrong("'" + wanted + "'");
        }
        position++;
    }

    private IllegalArgumentException wrong(String wanted) {
        return new IllegalArgumentException("JSON: expected " + wanted + " at character " + position);
    }
}
