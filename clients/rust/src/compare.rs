//! Transaction conditions.
//!
//! ```
//! use zetcd::compare::{value, version};
//! let is_new = version("a").equals(0);
//! let is_old = value("a").equals("1");
//! # let _ = (is_new, is_old);
//! ```

use crate::codec::Operand;
use crate::messages::{Compare, CompareResult, CompareTarget};
use crate::request::prefix_range;
use std::marker::PhantomData;

/// The field that a condition tests, which is either a number or a byte string.
#[derive(Clone, Debug)]
#[must_use]
pub struct Target<T> {
    compare: Compare,
    operand: PhantomData<T>,
}

/// Selects the key's value. If the key does not exist, any condition on its value is false.
pub fn value(key: impl Into<Vec<u8>>) -> Target<Vec<u8>> {
    Target::new(CompareTarget::Value, key)
}

/// Selects the key's version, which is the number of puts since its creation, or 0 if it does not exist.
pub fn version(key: impl Into<Vec<u8>>) -> Target<i64> {
    Target::new(CompareTarget::Version, key)
}

/// Selects the revision at which the key was created. The revision is 0 if the key does not exist.
pub fn create_revision(key: impl Into<Vec<u8>>) -> Target<i64> {
    Target::new(CompareTarget::Create, key)
}

/// Selects the revision at which the key was last modified. The revision is 0 if the key does not exist.
pub fn mod_revision(key: impl Into<Vec<u8>>) -> Target<i64> {
    Target::new(CompareTarget::Mod, key)
}

/// Selects the id of the key's lease. The id is 0 if the key has no lease.
pub fn lease(key: impl Into<Vec<u8>>) -> Target<i64> {
    Target::new(CompareTarget::Lease, key)
}

impl<T: Into<Operand>> Target<T> {
    fn new(target: CompareTarget, key: impl Into<Vec<u8>>) -> Self {
        let compare = Compare { target, key: key.into(), ..Compare::default() };
        Self { compare, operand: PhantomData }
    }

    /// Treats the key as a prefix and applies the condition to all matching keys.
    pub fn prefix(mut self) -> Self {
        (self.compare.key, self.compare.range_end) = prefix_range(self.compare.key);
        self
    }

    fn is(self, result: CompareResult, operand: T) -> Compare {
        Compare { result, operand: operand.into(), ..self.compare }
    }

    /// Returns a condition that is true if the field is equal to the operand.
    pub fn equals(self, operand: impl Into<T>) -> Compare {
        self.is(CompareResult::Equal, operand.into())
    }

    /// Returns a condition that is true if the field is not equal to the operand.
    pub fn differs_from(self, operand: impl Into<T>) -> Compare {
        self.is(CompareResult::NotEqual, operand.into())
    }

    /// Returns a condition that is true if the field is greater than the operand.
    pub fn exceeds(self, operand: impl Into<T>) -> Compare {
        self.is(CompareResult::Greater, operand.into())
    }

    /// Returns a condition that is true if the field is less than the operand.
    pub fn is_below(self, operand: impl Into<T>) -> Compare {
        self.is(CompareResult::Less, operand.into())
    }
}

impl From<i64> for Operand {
    fn from(number: i64) -> Self {
        Self::Number(number)
    }
}

impl From<Vec<u8>> for Operand {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Bytes(bytes)
    }
}
