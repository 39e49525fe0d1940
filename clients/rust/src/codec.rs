//! Encodes and decodes frame bodies, which are MessagePack arrays. The decoder does not trust any length in the
//! input.

use rmp::{Marker, decode, encode};

/// The nesting limit for transactions, which are the only recursive messages. A member sends at most 64 levels of
/// transactions, plus one level for the innermost response.
const DEPTH_MAX: u32 = 100;

/// The error returned for a malformed frame body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadBody(pub &'static str);

pub(crate) type Result<T> = std::result::Result<T, BadBody>;

/// The right-hand side of a transaction condition. It is a byte string when comparing a key's value, and a number
/// otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operand {
    /// A version, revision or lease id.
    Number(i64),
    /// A key's value.
    Bytes(Vec<u8>),
}

impl Default for Operand {
    fn default() -> Self {
        Self::Number(0)
    }
}

/// A value that can be encoded in a frame body.
pub trait Wire: Sized {
    fn write(&self, out: &mut Vec<u8>);
    fn read(reader: &mut Reader<'_>) -> Result<Self>;
}

/// A message whose fields are encoded as the elements of an array.
pub trait Fields: Sized {
    const COUNT: usize;
    fn write_fields(&self, out: &mut Vec<u8>);
    /// Reads the remaining `count` elements of an array, skipping any fields that were added in later versions.
    fn read_fields(reader: &mut Reader<'_>, count: usize) -> Result<Self>;
}

/// A cursor over the unread part of a frame body.
pub struct Reader<'a> {
    rest: &'a [u8],
    depth: u32,
}

impl<'a> Reader<'a> {
    pub fn new(body: &'a [u8]) -> Self {
        Self { rest: body, depth: 0 }
    }

    /// Fails if any unread bytes remain.
    pub fn finish(&self) -> Result<()> {
        if self.rest.is_empty() {
            return Ok(());
        }
        Err(BadBody("bytes behind the end"))
    }

    #[cfg(test)]
    pub fn left(&self) -> usize {
        self.rest.len()
    }

    fn marker(&self) -> Option<Marker> {
        self.rest.first().copied().map(Marker::from_u8)
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        if count > self.rest.len() {
            return Err(BadBody("it breaks off"));
        }
        let (taken, rest) = self.rest.split_at(count);
        self.rest = rest;
        Ok(taken)
    }

    /// Decodes a value with an rmp function, using `problem` as the error message on failure.
    fn decode<T, E>(
        &mut self,
        read: impl FnOnce(&mut &'a [u8]) -> std::result::Result<T, E>,
        problem: &'static str,
    ) -> Result<T> {
        read(&mut self.rest).map_err(|_| BadBody(problem))
    }

    /// Reads an array header and returns the array's length.
    pub fn array(&mut self) -> Result<usize> {
        Ok(self.decode(decode::read_array_len, "no array where one should be")? as usize)
    }

    fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.decode(decode::read_bin_len, "no bytes where some should be")?;
        self.take(length as usize)
    }

    fn text(&mut self) -> Result<&'a [u8]> {
        let length = self.decode(decode::read_str_len, "no text where one should be")?;
        self.take(length as usize)
    }

    /// Skips values of any type and nesting depth without recursion. We cannot use rmp's `MessageLen` for this,
    /// because it panics on extension types.
    pub fn skip(&mut self, count: usize) -> Result<()> {
        let mut left = count;
        while left > 0 {
            left = (left - 1).saturating_add(self.skip_head()?);
        }
        Ok(())
    }

    /// Skips one value. For an array or map, skips only the header and returns the number of nested values.
    fn skip_head(&mut self) -> Result<usize> {
        use Marker::*;
        const BROKEN: &str = "no MessagePack";
        match self.marker().unwrap_or(Reserved) {
            Reserved => return Err(BadBody(BROKEN)),
            FixArray(_) | Array16 | Array32 => return self.array(),
            FixMap(_) | Map16 | Map32 => {
                return Ok((self.decode(decode::read_map_len, BROKEN)? as usize).saturating_mul(2));
            }
            FixStr(_) | Str8 | Str16 | Str32 => self.text(),
            Bin8 | Bin16 | Bin32 => self.bytes(),
            FixExt1 | FixExt2 | FixExt4 | FixExt8 | FixExt16 | Ext8 | Ext16 | Ext32 => {
                let extension = self.decode(decode::read_ext_meta, BROKEN)?;
                self.take(extension.size as usize)
            }
            Null | True | False | FixPos(_) | FixNeg(_) => self.take(1),
            U8 | I8 => self.take(2),
            U16 | I16 => self.take(3),
            U32 | I32 | F32 => self.take(5),
            U64 | I64 | F64 => self.take(9),
        }?;
        Ok(0)
    }

    /// Reads a value that may be recursive, enforcing the nesting limit.
    pub fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == DEPTH_MAX {
            return Err(BadBody("it is nested too deep"));
        }
        self.depth += 1;
        let value = read(self);
        self.depth -= 1;
        value
    }
}

/// Unwraps the result of writing to a vector, an operation that cannot fail.
fn written<T, E: std::fmt::Debug>(result: std::result::Result<T, E>) {
    result.expect("a vector takes every byte");
}

/// Writes an array header.
pub fn write_array(count: usize, out: &mut Vec<u8>) {
    written(encode::write_array_len(out, count as u32));
}

impl Wire for u64 {
    fn write(&self, out: &mut Vec<u8>) {
        written(encode::write_uint(out, *self));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        reader.decode(decode::read_int, "no unsigned integer where one should be")
    }
}

impl Wire for i64 {
    fn write(&self, out: &mut Vec<u8>) {
        written(encode::write_sint(out, *self));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        reader.decode(decode::read_int, "no signed integer where one should be")
    }
}

impl Wire for bool {
    fn write(&self, out: &mut Vec<u8>) {
        written(encode::write_bool(out, *self));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        reader.decode(decode::read_bool, "no bool where one should be")
    }
}

impl Wire for String {
    fn write(&self, out: &mut Vec<u8>) {
        written(encode::write_str(out, self));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let text = std::str::from_utf8(reader.text()?);
        text.map(str::to_owned).map_err(|_| BadBody("a text is not UTF-8"))
    }
}

impl Wire for Vec<u8> {
    fn write(&self, out: &mut Vec<u8>) {
        written(encode::write_bin(out, self));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        reader.bytes().map(<[u8]>::to_vec)
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn write(&self, out: &mut Vec<u8>) {
        write_array(self.len(), out);
        for each in self {
            each.write(out);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let count = reader.array()?;
        // Do not preallocate, because the declared length cannot be trusted.
        let mut values = Vec::new();
        for _ in 0..count {
            values.push(T::read(reader)?);
        }
        Ok(values)
    }
}

impl<T: Wire> Wire for Option<T> {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Some(value) => value.write(out),
            None => written(encode::write_nil(out)),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        if reader.marker() == Some(Marker::Null) {
            reader.skip(1)?;
            return Ok(None);
        }
        T::read(reader).map(Some)
    }
}

impl Wire for Operand {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Number(number) => number.write(out),
            Self::Bytes(bytes) => bytes.write(out),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        match reader.marker() {
            Some(Marker::Bin8 | Marker::Bin16 | Marker::Bin32) => {
                Vec::read(reader).map(Self::Bytes)
            }
            _ => i64::read(reader).map(Self::Number),
        }
    }
}
