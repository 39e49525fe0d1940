"""Generates the C message types and tables from protocol/schema.json: `python3 tools/messages.py [--check]`.

Files
    include/zetcd_messages.h   public types, constants and functions
    src/messages.h             types that are internal to the library
    src/messages.c             tables used by the codec
"""

from __future__ import annotations

import json
import re
import sys
import textwrap
from pathlib import Path

HERE = Path(__file__).resolve().parents[1]
SCHEMA = json.loads((HERE / "../../protocol/schema.json").read_text())
MESSAGES, PROTOCOL = SCHEMA["messages"], SCHEMA["protocol"]
#: Session and stream control messages, which the library handles internally.
INTERNAL = {
    *("ClientHello", "Welcome", "ErrorBody", "GoAway", "WatchCredit"),
    *("WatchCancelRequest", "WatchProgressRequest", "WatchCloseRequest"),
}
NOTE = "/* Made by tools/messages.py from protocol/schema.json: do not edit. */\n/* clang-format off */\n"
REPEAT = {
    "always": "REPEAT_ALWAYS",
    "never": "REPEAT_NEVER",
    "if it has ranges only": "REPEAT_READS",
}
SCALARS = {
    "int": "int64_t",
    "uint": "uint64_t",
    "bool": "bool",
    "str": "zetcd_bytes",
    "bin": "zetcd_bytes",
}
FIELD = """#define FIELD(message, name, need, kind, shape, type) \\
    {#name, kind, shape, need, offsetof(message, name), 0, type, nullptr}
#define ARRAY(message, name, need, kind, type) \\
    {#name, kind, SHAPE_ARRAY, need, offsetof(message, name), offsetof(message, name##_count), type, nullptr}
#define ARRAY_OF_ANY(message, name, need, kind, ...) \\
    {#name, kind, SHAPE_ARRAY, need, offsetof(message, name), offsetof(message, name##_count), nullptr, \\
        (const int[]){__VA_ARGS__, 0}}

"""
#: The macro that defines a typed function for each request in the protocol.
CALL = """/* zetcd_call_put and its like: zetcd_call with types. The response may be NULL; else free it. */
#define ZETCD_CALL(name, tag) \\
    static inline int zetcd_call_##name(zetcd *client, const zetcd_##name##_request *request, \\
        zetcd_##name##_response **response, zetcd_error *error) \\
    { \\
        void *answer = NULL; \\
        int number = zetcd_call(client, tag, request, response != NULL ? &answer : NULL, error); \\
        if (response != NULL) \\
            *response = (zetcd_##name##_response *)answer; \\
        return number; \\
    }

"""


def snake(name: str) -> str:
    """Convert a name to snake case, for example PutTTLRequest → put_ttl_request."""
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "_", name).lower()


def c_type(name: str) -> str:
    """Return the C type name for a message."""
    return f"zetcd_{snake(name)}"


def element(kind: object) -> tuple[str, str, str]:
    """Return the C type, the codec kind and the nested type reference for a single value."""
    if isinstance(kind, str):
        return SCALARS[kind], f"KIND_{kind.upper()}", "nullptr"
    ((shape, inner),) = kind.items()
    if shape == "enum":
        return "int64_t", "KIND_INT", "nullptr"
    if shape == "message":
        return c_type(inner), "KIND_MESSAGE", f"&type_{snake(inner)}"
    if inner == ["int", "bin"]:
        return "zetcd_operand", "KIND_OPERAND", "nullptr"
    tags = ", ".join(str(MESSAGES[each["message"]]["tag"]) for each in inner)
    return "zetcd_any", "KIND_ANY", tags


def parts(kind: object) -> tuple[str, object]:
    """Split a schema type into its shape ("array", "nullable" or "one") and its element type."""
    if isinstance(kind, dict):
        ((shape, inner),) = kind.items()
        if shape in {"array", "nullable"}:
            return shape, inner
    return "one", kind


def comment(text: str, indent: str = "") -> str:
    """Format text as a C documentation comment."""
    text = text.replace("`", "")
    if len(indent) + len(text) + 8 <= 100:
        return f"{indent}/** {text} */\n"
    lines = textwrap.wrap(text, 96 - len(indent))
    return f"{indent}/**\n" + "".join(f"{indent} * {line}\n" for line in lines) + f"{indent} */\n"


def about(field: dict) -> str:
    """Return the documentation text for a field."""
    text, (_, inner) = field["about"], parts(field["type"])
    if isinstance(inner, dict) and "enum" in inner:
        text += f" A zetcd_{snake(inner['enum'])}."
    if isinstance(inner, dict) and "one_of" in inner and isinstance(inner["one_of"][0], dict):
        text += " One of " + ", ".join(c_type(each["message"]) for each in inner["one_of"]) + "."
    return text


def struct(name: str) -> str:
    """Return the C struct definition for a message."""
    fields = ""
    for field in MESSAGES[name]["fields"]:
        shape, inner = parts(field["type"])
        kind = element(inner)[0]
        fields += comment(about(field), "    ")
        pointer = " " if shape == "one" else " *"
        fields += f"    {'' if shape == 'one' else 'const '}{kind}{pointer}{field['name']};\n"
        if shape == "array":
            fields += f"    size_t {field['name']}_count;\n"
    fields = fields or "    /** Nothing: C wants a field. */\n    bool unused;\n"
    return f"{comment(MESSAGES[name]['about'])}struct {c_type(name)} {{\n{fields}}};\n\n"


def structs(names: list[str]) -> str:
    """Return the messages' struct definitions, ordered so that each comes after the structs that it embeds."""
    forward = "".join(f"typedef struct {c_type(n)} {c_type(n)};\n" for n in names)
    done: list[str] = []

    def add(name: str) -> None:
        if name in done or name not in names:
            return
        for field in MESSAGES[name]["fields"]:
            if isinstance(field["type"], dict) and "message" in field["type"]:
                add(field["type"]["message"])
        done.append(name)

    for name in names:
        add(name)
    return forward + "\n" + "".join(map(struct, done))


def public_header() -> str:
    """Return the contents of include/zetcd_messages.h."""
    names = [name for name in MESSAGES if name not in INTERNAL]
    out = NOTE + "#ifndef ZETCD_MESSAGES_H\n#define ZETCD_MESSAGES_H\n\n"
    out += "/** Names a message where several are possible. */\nenum zetcd_tag {\n"
    for name in names:
        if MESSAGES[name]["tag"]:
            out += f"    ZETCD_{snake(name).upper()} = {MESSAGES[name]['tag']},\n"
    out += "};\n\n/** Numbers of the server's errors: zetcd_error.number. */\nenum zetcd_error_number {\n"
    for error in SCHEMA["errors"]:
        out += f"    ZETCD_ERROR_{snake(error['name']).upper()} = {error['number']},\n"
    out += "};\n\n"
    for name, enum in SCHEMA["enums"].items():
        values = "".join(
            f"    ZETCD_{snake(name).upper()}_{k} = {v},\n" for k, v in enum["values"].items()
        )
        out += f"{comment(enum['about'])}enum {c_type(name)} {{\n{values}}};\n\n"
    out += structs(names)
    out += CALL
    for request in SCHEMA["requests"]:
        out += call(request["request"], request["response"])
    return out + "\n#undef ZETCD_CALL\n#endif\n"


def call(request: str, response: str) -> str:
    """Return the definition of the typed call function for one request type."""
    name, answer = snake(request.removesuffix("Request")), snake(response.removesuffix("Response"))
    assert name == answer, "the macro makes both types from one name"
    return (
        f"{comment(MESSAGES[request]['about'])}ZETCD_CALL({name}, ZETCD_{snake(request).upper()})\n"
    )


def private_header() -> str:
    """Return the contents of src/messages.h."""
    out = NOTE + '#ifndef MESSAGES_H\n#define MESSAGES_H\n\n#include "codec.h"\n\n'
    frames = "".join(f"    FRAME_{each['name']} = {each['type']},\n" for each in SCHEMA["frames"])
    retry = "".join(f"    RETRY_{k.upper()} = {v},\n" for k, v in PROTOCOL["retry_classes"].items())
    credit = "".join(
        f"    CREDIT_{k.upper()} = {v},\n" for k, v in PROTOCOL["watch_credit"].items()
    )
    out += f"enum frame_type {{\n{frames}}};\n\n"
    out += f"/** What an error lets a client do. */\nenum retry_class {{\n{retry}}};\n\n"
    out += f"/** With which a watch stream begins. */\nenum watch_credit {{\n{credit}}};\n\n"
    out += f"enum {{ FRAME_MAGIC = {PROTOCOL['magic']}, FRAME_MAJOR = {PROTOCOL['major']} }};\n\n"
    out += "/** An error that a server may name by its text only. */\n"
    out += "typedef struct known_error {\n    int number;\n    int code;\n    const char *text;\n} known_error;\n\n"
    out += "extern const known_error known_errors[];\n\n"
    out += structs([name for name in MESSAGES if name in INTERNAL])
    out += "".join(f"extern const message_type type_{snake(name)};\n" for name in MESSAGES)
    return out + "\n#endif\n"


def table(name: str) -> str:
    """Return the codec table for one message."""
    rows = ""
    for field in MESSAGES[name]["fields"]:
        shape, inner = parts(field["type"])
        _, kind, reference = element(inner)
        need = "OPTIONAL" if "default" in field else "REQUIRED"
        need = "OPTIONAL_TRUE" if field.get("default") is True else need
        macro = "ARRAY" if shape == "array" else "FIELD"
        macro += "_OF_ANY" if kind == "KIND_ANY" else ""
        kind = f"{kind}, SHAPE_NULLABLE" if shape == "nullable" else kind
        kind = f"{kind}, SHAPE_ONE" if shape == "one" else kind
        rows += f"    {macro}({c_type(name)}, {field['name']}, {need}, {kind}, {reference}),\n"
    tag, count = MESSAGES[name]["tag"] or 0, len(MESSAGES[name]["fields"])
    fields = f"static const message_field fields_{snake(name)}[] = {{\n{rows}}};\n" if rows else ""
    where = f"fields_{snake(name)}" if rows else "nullptr"
    return (
        f"{fields}const message_type type_{snake(name)} = "
        f'{{"{name}", {tag}, sizeof({c_type(name)}), {where}, {count}}};\n\n'
    )


def source() -> str:
    """Return the contents of src/messages.c."""
    out = NOTE + '#include "messages.h"\n\n' + FIELD + "".join(map(table, MESSAGES))
    out += "const message_type *const message_types[] = {\n"
    out += "".join(f"    &type_{snake(name)},\n" for name in MESSAGES) + "    nullptr,\n};\n\n"
    out += "const request_type request_types[] = {\n"
    for each in SCHEMA["requests"]:
        names = f"&type_{snake(each['request'])}, &type_{snake(each['response'])}"
        out += f"    {{{names}, {REPEAT[each['repeat']]}}},\n"
    out += "    {nullptr, nullptr, REPEAT_NEVER},\n};\n\nconst known_error known_errors[] = {\n"
    for error in SCHEMA["errors"]:
        out += f"    {{{error['number']}, {error['code']}, {json.dumps(error['text'])}}},\n"
    return out + "    {0, 0, nullptr},\n};\n"


def main() -> int:
    """Write the generated files or, with --check, report which of them are out of date."""
    files = {
        "include/zetcd_messages.h": public_header(),
        "src/messages.h": private_header(),
        "src/messages.c": source(),
    }
    old = [
        name
        for name, text in files.items()
        if not (HERE / name).exists() or (HERE / name).read_text() != text
    ]
    if "--check" in sys.argv:
        for name in old:
            print(
                f"{name} differs from protocol/schema.json: run tools/messages.py", file=sys.stderr
            )
        return int(bool(old))
    for name in old:
        (HERE / name).write_text(files[name])
    return 0


if __name__ == "__main__":
    sys.exit(main())
