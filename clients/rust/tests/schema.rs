//! Generates `src/messages.rs` from `protocol/schema.json`, and checks that the file is up to date.
//!
//! Run `ZETCD_WRITE=1 cargo test --test schema` to regenerate the file.

use serde_json::Value;
use std::fmt::Write;

const SCHEMA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../protocol/schema.json");
const MESSAGES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/messages.rs");

const HEAD: &str = "\
//! The protocol's messages, enums and errors.
//!
//! Made from `protocol/schema.json` by `ZETCD_WRITE=1 cargo test --test schema`: do not edit.

use crate::codec::Operand;
use crate::describe::{enumeration, messages, one_of, parts, requests};
use crate::error::catalogue;
";

/// Rust spellings for compound names that have no word separator in the schema.
const WORDS: [(&str, &str); 4] = [
    ("NOPUT", "NoPut"),
    ("NODELETE", "NoDelete"),
    ("NOSPACE", "NoSpace"),
    ("READWRITE", "ReadWrite"),
];

#[test]
fn messages_are_those_of_the_schema() {
    let schema = std::fs::read_to_string(SCHEMA).expect("the schema");
    let made = generate(&serde_json::from_str(&schema).expect("JSON"));
    if std::env::var_os("ZETCD_WRITE").is_some() {
        std::fs::write(MESSAGES, made).expect("the file can be written");
        return;
    }
    let found = std::fs::read_to_string(MESSAGES).expect("the file");
    assert!(
        found == made,
        "src/messages.rs is not what the schema says: run ZETCD_WRITE=1 cargo test --test schema"
    );
}

fn generate(schema: &Value) -> String {
    let mut out = HEAD.to_owned();
    for (name, described) in entries(&schema["enums"]) {
        write!(out, "\nenumeration! {{\n{}    {name} {{\n", about("    ", described)).unwrap();
        let mut values: Vec<_> = entries(&described["values"]).collect();
        values.sort_by_key(|(_, number)| number.as_i64());
        for (variant, number) in values {
            writeln!(out, "        {} = {number},", camel(variant)).unwrap();
        }
        out += "    }\n}\n";
    }
    let (parts, tagged): (Vec<_>, Vec<_>) =
        entries(&schema["messages"]).partition(|(_, described)| described["tag"].is_null());
    out += &group("parts", &parts);
    out +=
        &operations(schema, "Operation", "An operation of a transaction.", "TxnRequest", "success");
    out += &operations(
        schema,
        "OperationResult",
        "What came of an operation.",
        "TxnResponse",
        "responses",
    );
    out += &group("messages", &tagged);
    out += "\nrequests! {\n";
    for each in list(&schema["requests"]) {
        let judge = match text(&each["repeat"]) {
            "always" => "|_| true",
            "never" => "|_| false",
            "if it has ranges only" => "Self::is_read_only",
            other => panic!("unknown rule: {other}"),
        };
        let (request, response) = (text(&each["request"]), text(&each["response"]));
        writeln!(out, "    {request} => {response}, {judge};").unwrap();
    }
    out += "}\n\ncatalogue! {\n";
    for each in list(&schema["errors"]) {
        let (name, number, words) = (text(&each["name"]), &each["number"], text(&each["text"]));
        writeln!(out, "    {name} = {number}, {words:?},").unwrap();
    }
    out + "}\n"
}

/// Generates the macro invocation that defines the given messages.
fn group(kind: &str, messages: &[(&String, &Value)]) -> String {
    let mut out = format!("\n{kind}! {{\n");
    for (position, (name, described)) in messages.iter().enumerate() {
        let gap = if position == 0 { "" } else { "\n" };
        let tag = match &described["tag"] {
            Value::Null => String::new(),
            tag => format!(" = {tag}"),
        };
        writeln!(out, "{gap}{}    {name}{tag} {{", about("    ", described)).unwrap();
        for field in list(&described["fields"]) {
            let name = match text(&field["name"]) {
                "type" => "kind",
                name => name,
            };
            let default = field.get("default").map_or(String::new(), |default| {
                format!(" = {}", default_value(&field["type"], default))
            });
            let about = about("        ", field);
            writeln!(out, "{about}        {name}: {}{default},", rust_type(&field["type"]))
                .unwrap();
        }
        out += "    }\n";
    }
    out + "}\n"
}

/// Generates an enum of the message types that a field can contain.
fn operations(schema: &Value, name: &str, about: &str, message: &str, field: &str) -> String {
    let mut out = format!("\none_of! {{\n    /// {about}\n    {name} {{\n");
    let fields = list(&schema["messages"][message]["fields"]);
    let described = fields.iter().find(|each| each["name"] == field).expect("the field");
    for each in list(&described["type"]["array"]["one_of"]) {
        let each = text(&each["message"]);
        writeln!(out, "        {each} = {},", schema["messages"][each]["tag"]).unwrap();
    }
    out + "    }\n}\n"
}

fn rust_type(kind: &Value) -> String {
    if let Some(name) = kind.as_str() {
        let known = [
            ("int", "i64"),
            ("uint", "u64"),
            ("bool", "bool"),
            ("str", "String"),
            ("bin", "Vec<u8>"),
        ];
        let found = known.iter().find(|(each, _)| *each == name);
        return found.expect("a known type").1.to_owned();
    }
    let (shape, inner) = entries(kind).next().expect("one key");
    match shape.as_str() {
        "message" | "enum" => text(inner).to_owned(),
        "array" => format!("Vec<{}>", rust_type(inner)),
        "nullable" => format!("Option<{}>", rust_type(inner)),
        "one_of" if inner[0] == "int" => "Operand".to_owned(),
        "one_of" if inner[0]["message"] == "RangeRequest" => "Operation".to_owned(),
        "one_of" => "OperationResult".to_owned(),
        other => panic!("unknown type: {other}"),
    }
}

fn default_value(kind: &Value, default: &Value) -> String {
    match default {
        Value::Bool(value) => value.to_string(),
        Value::Array(values) if !values.is_empty() => format!("vec!{default}"),
        Value::Number(_) if kind.is_string() => default.to_string(),
        _ => "Default::default()".to_owned(),
    }
}

fn about(indent: &str, described: &Value) -> String {
    let lines = described["about"].as_str().unwrap_or("").lines();
    lines.map(|line| format!("{indent}/// {line}\n")).collect()
}

fn camel(name: &str) -> String {
    if let Some((_, known)) = WORDS.iter().find(|(each, _)| *each == name) {
        return (*known).to_owned();
    }
    let words = name.split('_').map(|word| word[..1].to_owned() + &word[1..].to_lowercase());
    words.collect()
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().expect("an object").iter()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("an array")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}
