//! Bodies of frames: MessagePack arrays, read without trust in any length that they claim.

use rmp::{Marker, decode, encode};

/// Transactions within transactions, which are the only nesting without an end of its own.
/// A member sends at most 64 of them, and one more response inside.
const DEPTH_MAX: u32 = 100;

/// A body that is not what it should be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadBody(pub &'static str);

pub(crate) type Result<T> = std::result::Result<T, BadBody>;

/// What a condition of a transaction compares with: bytes for a value, a number for everything else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operand {
    /// A version, a revision or a lease.
    Number(i64),
    /// A value.
    Bytes(Vec<u8>),
}

impl Default for Operand {
    fn default() -> Self {
        Self::Number(0)
    }
}

/// A value that has a place in a body.
pub trait Wire: Sized {
    fn write(&self, out: &mut Vec<u8>);
    fn read(reader: &mut Reader<'_>) -> Result<Self>;
}

/// The fields of a message, which are the elements of one array.
pub trait Fields: Sized {
    const COUNT: usize;
    fn write_fields(&self, out: &mut Vec<u8>);
    /// Reads an array's remaining `count` elements; those of later versions are skipped.
    fn read_fields(reader: &mut Reader<'_>, count: usize) -> Result<Self>;
}

/// What is left of a body.
pub struct Reader<'a> {
    rest: &'a [u8],
    depth: u32,
}

impl<'a> Reader<'a> {
    pub fn new(body: &'a [u8]) -> Self {
        Self { rest: body, depth: 0 }
    }

    /// Fails if something is left.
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

    /// Reads with a function of rmp; `problem` says what is wrong if that fails.
    fn decode<T, E>(
        &mut self,
        read: impl FnOnce(&mut &'a [u8]) -> std::result::Result<T, E>,
        problem: &'static str,
    ) -> Result<T> {
        read(&mut self.rest).map_err(|_| BadBody(problem))
    }

    /// The length of an array that begins here.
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

    /// Skips values of any kind and depth, without a call for each level.
    /// rmp's `MessageLen` cannot do it: it panics at an extension.
    pub fn skip(&mut self, count: usize) -> Result<()> {
        let mut left = count;
        while left > 0 {
            left = (left - 1).saturating_add(self.skip_head()?);
        }
        Ok(())
    }

    /// Skips one value but not its elements; returns how many it has.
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

    /// Reads what may hold others of its kind.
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

/// Checks a write to a vector, which cannot fail.
fn written<T, E: std::fmt::Debug>(result: std::result::Result<T, E>) {
    result.expect("a vector takes every byte");
}

/// Writes the header of an array.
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
        // It grows by what is there, not by what is claimed.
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
