package zetcd.tool;

import java.util.List;
import java.util.Map;

/** Maps a message field in the schema to its Java representation. */
record Field(Map<String, Object> described) {
    private static final Map<String, String> SIMPLE =
            Map.of("int", "long", "uint", "long", "bool", "boolean", "str", "String", "bin", "Bytes");
    private static final Map<String, String> METHODS =
            Map.of("int", "integer", "uint", "unsigned", "bool", "bool", "str", "string", "bin", "bytes");

    boolean isOptional() {
        return described.containsKey("default");
    }

    String about() {
        String about = Generate.javadoc((String) described.get("about"));
        return isNullable() ? about + " May be null." : about;
    }

    /** Returns the name in camel case. For example, {@code range_end} becomes {@code rangeEnd}. */
    String javaName() {
        String capital = capitalName();
        return Character.toLowerCase(capital.charAt(0)) + capital.substring(1);
    }

    String capitalName() {
        StringBuilder found = new StringBuilder();
        for (String word : ((String) described.get("name")).split("_")) {
            found.append(Character.toUpperCase(word.charAt(0))).append(word.substring(1));
        }
        return found.toString();
    }

    String javaType() {
        return javaType(described.get("type"));
    }

    private static String javaType(Object type) {
        if (type instanceof String simple) {
            return SIMPLE.get(simple);
        }
        Map.Entry<String, Object> shape = shape(type);
        return switch (shape.getKey()) {
            case "array" -> "List<" + javaType(shape.getValue()).replace("long", "Long") + ">";
            case "nullable" -> javaType(shape.getValue());
            case "one_of" -> union(shape.getValue());
            default -> (String) shape.getValue();
        };
    }

    /** Returns the name of the sealed interface that represents a union type. */
    private static String union(Object options) {
        Object first = Generate.list(options).getFirst();
        if (first instanceof String) {
            return "Operand";
        }
        return ((String) Generate.object(first).get("message")).endsWith("Request") ? "Operation" : "OperationResponse";
    }

    private static Map.Entry<String, Object> shape(Object type) {
        return Generate.object(type).entrySet().iterator().next();
    }

    private boolean isNullable() {
        return described.get("type") instanceof Map<?, ?> map && map.containsKey("nullable");
    }

    String javaDefault() {
        Object value = described.get("default");
        if (value == null) {
            return "null";
        }
        if (value instanceof List<?> list) {
            String elements = list.stream().map(each -> each + "L").reduce((a, b) -> a + ", " + b).orElse("");
            return "List.of(" + elements + ")";
        }
        return switch (javaType()) {
            case "Bytes" -> "Bytes.EMPTY";
            case "String" -> Json.write(value);
            case "long" -> value + "L";
            case "boolean" -> value.toString();
            case "Operand" -> "Operand.ZERO";
            default -> javaType() + ".of(" + value + ")";
        };
    }

    String check() {
        String name = javaName();
        if (isNullable() || javaType().equals("long") || javaType().equals("boolean")) {
            return "";
        }
        return javaType().startsWith("List<")
                ? "        %1$s = List.copyOf(%1$s);\n".formatted(name)
                : "        Objects.requireNonNull(%1$s, \"%1$s\");\n".formatted(name);
    }

    String write() {
        return write(described.get("type"), javaName());
    }

    private static String write(Object type, String value) {
        if (type instanceof String simple) {
            return "out.%s(%s);".formatted(METHODS.get(simple), value);
        }
        Map.Entry<String, Object> shape = shape(type);
        return switch (shape.getKey()) {
            case "array" ->
                "out.list(%s, each -> %s);".formatted(value, write(shape.getValue(), "each").replace(";", ""));
            case "nullable" -> "out.nullable(%s);".formatted(value);
            case "enum" -> "out.integer(%s.number());".formatted(value);
            default -> "%s.write(out);".formatted(value);
        };
    }

    /** Returns the line of code that decodes this field, using the default value if the sender omitted it. */
    String read(int position) {
        String read = read(described.get("type"));
        String value = isOptional() ? "size > %d ? %s : %s".formatted(position, read, javaDefault()) : read;
        return "        %s %s = %s;\n".formatted(javaType(), javaName(), value);
    }

    private static String read(Object type) {
        if (type instanceof String simple) {
            return "in.%s()".formatted(METHODS.get(simple));
        }
        Map.Entry<String, Object> shape = shape(type);
        return switch (shape.getKey()) {
            case "array" -> "in.list(() -> %s)".formatted(read(shape.getValue()));
            case "nullable" -> "in.nullable(() -> %s)".formatted(read(shape.getValue()));
            case "enum" -> "%s.of(in.integer())".formatted(shape.getValue());
            case "one_of" -> union(shape.getValue()).equals("Operand")
                    ? "Operand.read(in)"
                    : "Messages.read(in, %s.class)".formatted(union(shape.getValue()));
            default -> "%s.read(in)".formatted(shape.getValue());
        };
    }
}
