//! Checks that every frame in `protocol/vectors/codec.json` decodes to the expected value and re-encodes byte for
//! byte.

use crate::codec::{Reader, Wire};
use crate::frame::Frame;
use serde_json::{Value, json};

const VECTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../protocol/vectors/codec.json");

fn bytes_of(hex: &str) -> Vec<u8> {
    let digits = hex.as_bytes().chunks(2);
    digits.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
}

fn hex_of(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Converts a number to the test vectors' JSON format, which uses a string for values wider than 53 bits.
fn number(value: i128) -> Value {
    match i64::try_from(value) {
        Ok(small) if small.unsigned_abs() < 1 << 53 => json!(small),
        _ => json!({"int": value.to_string()}),
    }
}

/// Decodes the next value into the test vectors' JSON format, using its first byte to determine the type.
fn described(reader: &mut Reader<'_>, body: &[u8]) -> Value {
    let first = body[body.len() - reader.left()];
    match first {
        0xc0 => reader.skip(1).map(|()| Value::Null).unwrap(),
        0xc2 | 0xc3 => json!(bool::read(reader).unwrap()),
        0xc4..=0xc6 => json!({"hex": hex_of(&Vec::<u8>::read(reader).unwrap())}),
        0xa0..=0xbf | 0xd9..=0xdb => json!(String::read(reader).unwrap()),
        0x90..=0x9f | 0xdc | 0xdd => {
            let count = reader.array().unwrap();
            (0..count).map(|_| described(reader, body)).collect()
        }
        0xcf => number(u64::read(reader).unwrap().into()),
        _ => number(i64::read(reader).unwrap().into()),
    }
}

#[test]
fn frames_mean_what_the_vectors_say() {
    let file: Value = serde_json::from_str(&std::fs::read_to_string(VECTORS).unwrap()).unwrap();
    let vectors = file["vectors"].as_array().unwrap();
    assert!(vectors.len() > 50);
    for vector in vectors {
        let name = &vector["name"];
        let bytes = bytes_of(vector["frame"].as_str().unwrap());
        let frame = Frame::unpack(&bytes).unwrap_or_else(|error| panic!("{name}: {error:?}"));
        let header = &vector["header"];
        assert_eq!(header["type"], frame.kind, "{name}");
        assert_eq!(header["request_id"], frame.id.to_string(), "{name}");
        assert_eq!(header["deadline_ms"], frame.deadline_ms, "{name}");
        let mut body = frame.body.to_vec();
        if let Some(message) = vector["message"].as_str() {
            let read = frame.message().unwrap_or_else(|error| panic!("{name}: {error:?}"));
            assert!(format!("{read:?}").starts_with(&format!("{message}(")), "{name}: {read:?}");
            body.clear();
            read.write(&mut body);
            if vector["canonical"] == true {
                assert_eq!(described(&mut Reader::new(&body), &body), vector["body"], "{name}");
            } else {
                assert_eq!(vector["canonical_body"], hex_of(&body), "{name}");
            }
        }
        if vector["canonical"] == true {
            let written = Frame { body: &body, ..frame }.pack();
            assert_eq!(hex_of(&written), vector["frame"].as_str().unwrap(), "{name}");
        }
    }
}

#[test]
fn unreadable_frames_are_refused() {
    let file: Value = serde_json::from_str(&std::fs::read_to_string(VECTORS).unwrap()).unwrap();
    for vector in file["unreadable"].as_array().unwrap() {
        let bytes = bytes_of(vector["frame"].as_str().unwrap());
        assert!(Frame::unpack(&bytes).and_then(|frame| frame.message()).is_err(), "{vector}");
    }
}

#[test]
fn unknown_fields_of_every_type_are_skipped() {
    let values = [
        "c0",
        "c3",
        "ff",
        "cc01",
        "d10001",
        "ca00000000",
        "cb0000000000000000",
        "a161",
        "c40161",
        "d40100",
        "c7020100ff",
        "81a161dc0001c2",
    ];
    for value in values {
        let bytes = bytes_of(value);
        let mut reader = Reader::new(&bytes);
        assert_eq!(reader.skip(1).and_then(|()| reader.finish()), Ok(()), "{value}");
        assert!(Reader::new(&bytes[..bytes.len() - 1]).skip(1).is_err(), "{value}");
    }
}

#[test]
fn the_deepest_answer_of_a_member_is_read() {
    let body = bytes_of(&("9443920702c391".repeat(64) + "93409207029191c40161"));
    Frame { kind: 4, id: 1, deadline_ms: 0, body: &body }.message().unwrap();
}

#[test]
fn a_frame_that_breaks_off_is_refused_and_never_panics() {
    let file: Value = serde_json::from_str(&std::fs::read_to_string(VECTORS).unwrap()).unwrap();
    for vector in file["vectors"].as_array().unwrap() {
        let bytes = bytes_of(vector["frame"].as_str().unwrap());
        for length in 0..bytes.len() {
            let frame = Frame::unpack(&bytes[..length]);
            if vector["message"].is_string() {
                assert!(frame.and_then(|frame| frame.message()).is_err());
            }
        }
        // Decoding must return without panicking, no matter which byte is corrupted.
        for position in 16..bytes.len() {
            for change in [0x01, 0x0f, 0x40, 0x80, 0xff] {
                let mut changed = bytes.clone();
                changed[position] ^= change;
                let _ = Frame::unpack(&changed).and_then(|frame| frame.message());
            }
        }
    }
}

#[test]
fn claims_of_length_and_depth_cost_nothing() {
    let claims = [&[0xdd, 0xff, 0xff, 0xff, 0xff][..], &[0x92, 0x40, 0xc6, 0xff, 0xff, 0xff, 0xff]];
    let nested = [0x93, 0x04, 0x90, 0x91].repeat(100_000);
    for body in claims.into_iter().chain([&nested[..]]) {
        let frame = Frame { kind: 4, id: 1, deadline_ms: 0, body };
        assert!(frame.message().is_err());
    }
}
