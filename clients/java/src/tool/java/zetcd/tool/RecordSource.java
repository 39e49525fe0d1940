package zetcd.tool;

import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** Generates the source code for one message type, as a record with encoding and decoding methods. */
final class RecordSource {
    private final String name;
    private final Long tag;
    private final String about;
    private final List<Field> fields;
    private final List<String> families;

    RecordSource(String name, Map<String, Object> described, Map<String, List<String>> families) {
        this.name = name;
        this.tag = (Long) described.get("tag");
        this.about = Generate.javadoc((String) described.get("about"));
        this.fields = Generate.list(described.get("fields")).stream()
                .map(each -> new Field(Generate.object(each)))
                .toList();
        this.families = families.getOrDefault(name, List.of("Message"));
    }

    String text() {
        return """
                package zetcd.messages;

                %s/**
                 * %s%s
                 */
                public record %s(%s) implements %s {
                %s%s%s%s%s%s}
                """.formatted(imports(), about, parameters(), name, components(fields), String.join(", ", families),
                        tag == null ? "" : "    static final int TAG = " + tag + ";\n\n",
                        checks(), shortConstructor(), withers(), writer(), reader());
    }

    private String imports() {
        boolean hasLists = fields.stream().anyMatch(each -> each.javaType().startsWith("List<"));
        String lists = hasLists ? "import java.util.List;\n" : "";
        String objects = checks().contains("Objects.") ? "import java.util.Objects;\n" : "";
        return lists.isEmpty() && objects.isEmpty() ? "" : lists + objects + "\n";
    }

    private String parameters() {
        return (fields.isEmpty() ? "" : "\n *") + fields.stream()
                .map(each -> "\n * @param %s %s".formatted(each.javaName(), each.about()))
                .collect(Collectors.joining());
    }

    private static String components(List<Field> fields) {
        return fields.stream()
                .map(each -> each.javaType() + " " + each.javaName())
                .collect(Collectors.joining(", "));
    }

    private static String names(List<Field> fields) {
        return fields.stream().map(Field::javaName).collect(Collectors.joining(", "));
    }

    /** Generates the constructor that rejects null arguments and makes lists immutable. */
    private String checks() {
        String lines = fields.stream().map(Field::check).collect(Collectors.joining());
        return lines.isEmpty() ? "" : """
                    /** Checks that all non-nullable fields have a value. */
                    public %s {
                %s    }

                """.formatted(name, lines);
    }

    private String shortConstructor() {
        List<Field> required = fields.stream().filter(each -> !each.isOptional()).toList();
        if (required.size() == fields.size()) {
            return "";
        }
        String arguments = fields.stream()
                .map(each -> each.isOptional() ? each.javaDefault() : each.javaName())
                .collect(Collectors.joining(", "));
        return """
                    /** Creates a message with default values for all optional fields. */
                    public %s(%s) {
                        this(%s);
                    }

                """.formatted(name, components(required), arguments);
    }

    private String withers() {
        return fields.stream()
                .map(each -> """
                            /** Returns a copy with {@link #%1$s} set to the given value. */
                            public %2$s with%3$s(%4$s %1$s) {
                                return new %2$s(%5$s);
                            }

                        """.formatted(each.javaName(), name, each.capitalName(), each.javaType(), names(fields)))
                .collect(Collectors.joining());
    }

    private String writer() {
        String lines = fields.stream()
                .map(each -> "        " + each.write() + "\n")
                .collect(Collectors.joining());
        return """
                    @Override
                    public void write(Packer out) {
                        out.array(%d);
                %s%s    }

                """.formatted(fields.size() + (tag == null ? 0 : 1),
                        tag == null ? "" : "        out.integer(TAG);\n", lines);
    }

    private String reader() {
        int first = tag == null ? 0 : 1;
        int required = first + (int) fields.stream().takeWhile(each -> !each.isOptional()).count();
        String lines = IntStream.range(0, fields.size())
                .mapToObj(i -> fields.get(i).read(first + i))
                .collect(Collectors.joining());
        return """
                    static %1$s read(Unpacker in) {
                        int size = in.message("%1$s", %2$d%3$s);
                %4$s        in.endMessage(size, %5$d);
                        return new %1$s(%6$s);
                    }
                """.formatted(name, required, tag == null ? "" : ", TAG", lines, first + fields.size(), names(fields));
    }
}
