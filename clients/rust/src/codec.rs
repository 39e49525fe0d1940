//! Bodies of frames: MessagePack arrays, read without trust in any length that they claim.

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

    pub fn is_nil(&self) -> bool {
        self.rest.first() == Some(&0xc0)
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        if count > self.rest.len() {
            return Err(BadBody("it breaks off"));
        }
        let (taken, rest) = self.rest.split_at(count);
        self.rest = rest;
        Ok(taken)
    }

    fn byte(&mut self) -> Result<u8> {
        Ok(self.take(1)?[0])
    }

    /// A big-endian number of so many bytes.
    fn unsigned(&mut self, bytes: usize) -> Result<u64> {
        let taken = self.take(bytes)?;
        Ok(taken.iter().fold(0, |number, &byte| number << 8 | u64::from(byte)))
    }

    fn length(&mut self, bytes: usize) -> Result<usize> {
        usize::try_from(self.unsigned(bytes)?).map_err(|_| BadBody("it breaks off"))
    }

    /// An integer of any form; i128 holds both the signed and the unsigned ones.
    fn integer(&mut self) -> Result<i128> {
        let first = self.byte()?;
        let size = 1 << (first & 3);
        match first {
            0..=0x7f => Ok(i128::from(first)),
            0xe0..=0xff => Ok(i128::from(first as i8)),
            0xcc..=0xcf => Ok(i128::from(self.unsigned(size)?)),
            0xd0..=0xd3 => {
                let unused_bits = 64 - 8 * size as u32;
                let number = self.unsigned(size)? << unused_bits;
                Ok(i128::from(number as i64 >> unused_bits))
            }
            _ => Err(BadBody("no integer where one should be")),
        }
    }

    /// The length of an array that begins here.
    pub fn array(&mut self) -> Result<usize> {
        match self.byte()? {
            first @ 0x90..=0x9f => Ok(usize::from(first & 0x0f)),
            0xdc => self.length(2),
            0xdd => self.length(4),
            _ => Err(BadBody("no array where one should be")),
        }
    }

    fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = match self.byte()? {
            0xc4 => self.length(1)?,
            0xc5 => self.length(2)?,
            0xc6 => self.length(4)?,
            _ => return Err(BadBody("no bytes where some should be")),
        };
        self.take(length)
    }

    fn text(&mut self) -> Result<&'a str> {
        let length = match self.byte()? {
            first @ 0xa0..=0xbf => usize::from(first & 0x1f),
            0xd9 => self.length(1)?,
            0xda => self.length(2)?,
            0xdb => self.length(4)?,
            _ => return Err(BadBody("no text where one should be")),
        };
        std::str::from_utf8(self.take(length)?).map_err(|_| BadBody("a text is not UTF-8"))
    }

    /// Skips values of any kind and depth, without a call for each level.
    pub fn skip(&mut self, count: usize) -> Result<()> {
        let mut left = count;
        while left > 0 {
            left -= 1;
            let first = self.byte()?;
            let (bytes, values) = match first {
                0..=0x7f | 0xe0..=0xff | 0xc0 | 0xc2 | 0xc3 => (0, 0),
                0x80..=0x8f => (0, 2 * usize::from(first & 0x0f)),
                0x90..=0x9f => (0, usize::from(first & 0x0f)),
                0xa0..=0xbf => (usize::from(first & 0x1f), 0),
                0xc4..=0xc6 => (self.length(1 << (first - 0xc4))?, 0),
                0xc7..=0xc9 => (self.length(1 << (first - 0xc7))?.saturating_add(1), 0),
                0xca => (4, 0),
                0xcb => (8, 0),
                0xcc..=0xd3 => (1 << (first & 3), 0),
                0xd4..=0xd8 => (1 + (1 << (first - 0xd4)), 0),
                0xd9..=0xdb => (self.length(1 << (first - 0xd9))?, 0),
                0xdc | 0xdd => (0, self.length(2 << (first - 0xdc))?),
                0xde | 0xdf => (0, self.length(2 << (first - 0xde))?.saturating_mul(2)),
                0xc1 => return Err(BadBody("no MessagePack")),
            };
            self.take(bytes)?;
            left = left.saturating_add(values);
        }
        Ok(())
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

/// Writes the shortest header of an array.
pub fn write_array(count: usize, out: &mut Vec<u8>) {
    match count {
        0..=15 => out.push(0x90 | count as u8),
        _ => write_length(count, [None, Some(0xdc), Some(0xdd)], out),
    }
}

/// Writes a length behind the first of `codes` that has room for it: of one byte, two and four.
fn write_length(length: usize, codes: [Option<u8>; 3], out: &mut Vec<u8>) {
    let bytes = (length as u32).to_be_bytes();
    match codes {
        [Some(code), _, _] if length <= 0xff => out.extend([code, bytes[3]]),
        [_, Some(code), _] if length <= 0xffff => out.extend([code, bytes[2], bytes[3]]),
        [_, _, code] => {
            out.extend(code);
            out.extend(bytes);
        }
    }
}

impl Wire for u64 {
    fn write(&self, out: &mut Vec<u8>) {
        let bytes = self.to_be_bytes();
        match *self {
            0..=0x7f => out.push(bytes[7]),
            0x80..=0xff => out.extend([0xcc, bytes[7]]),
            0x100..=0xffff => out.extend([0xcd, bytes[6], bytes[7]]),
            0x1_0000..=0xffff_ffff => {
                out.push(0xce);
                out.extend(&bytes[4..]);
            }
            _ => {
                out.push(0xcf);
                out.extend(bytes);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let number = reader.integer()?;
        number.try_into().map_err(|_| BadBody("an integer is out of range"))
    }
}

impl Wire for i64 {
    fn write(&self, out: &mut Vec<u8>) {
        let bytes = self.to_be_bytes();
        match *self {
            0.. => self.unsigned_abs().write(out),
            -32..=-1 => out.push(bytes[7]),
            -0x80..=-33 => out.extend([0xd0, bytes[7]]),
            -0x8000..=-0x81 => out.extend([0xd1, bytes[6], bytes[7]]),
            -0x8000_0000..=-0x8001 => {
                out.push(0xd2);
                out.extend(&bytes[4..]);
            }
            _ => {
                out.push(0xd3);
                out.extend(bytes);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let number = reader.integer()?;
        number.try_into().map_err(|_| BadBody("an integer is out of range"))
    }
}

impl Wire for bool {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(0xc2 | u8::from(*self));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        match reader.byte()? {
            0xc2 => Ok(false),
            0xc3 => Ok(true),
            _ => Err(BadBody("no bool where one should be")),
        }
    }
}

impl Wire for String {
    fn write(&self, out: &mut Vec<u8>) {
        match self.len() {
            length @ 0..=31 => out.push(0xa0 | length as u8),
            length => write_length(length, [Some(0xd9), Some(0xda), Some(0xdb)], out),
        }
        out.extend(self.as_bytes());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        reader.text().map(str::to_owned)
    }
}

impl Wire for Vec<u8> {
    fn write(&self, out: &mut Vec<u8>) {
        write_length(self.len(), [Some(0xc4), Some(0xc5), Some(0xc6)], out);
        out.extend(self);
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
            None => out.push(0xc0),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        if reader.is_nil() {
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
        match reader.rest.first() {
            Some(0xc4..=0xc6) => Vec::read(reader).map(Self::Bytes),
            _ => i64::read(reader).map(Self::Number),
        }
    }
}
