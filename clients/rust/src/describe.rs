//! The macros that `messages.rs` uses to describe the protocol. Each macro generates types along with their encoding
//! and decoding logic.

/// Defines a struct whose fields are encoded as array elements. Fields without a default are required.
macro_rules! fields {
    ($(#[$meta:meta])* $name:ident { $($(#[$about:meta])* $field:ident: $type:ty $(= $default:expr)?,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name { $($(#[$about])* pub $field: $type,)* }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: crate::describe::default!($($default)?),)* }
            }
        }

        impl crate::codec::Fields for $name {
            const COUNT: usize = {
                let names: &[&str] = &[$(stringify!($field)),*];
                names.len()
            };

            fn write_fields(&self, _out: &mut Vec<u8>) {
                $(crate::codec::Wire::write(&self.$field, _out);)*
            }

            #[allow(unused_mut)]
            fn read_fields(reader: &mut crate::codec::Reader<'_>, count: usize) -> crate::codec::Result<Self> {
                let mut left = count;
                let message = Self { $($field: if left == 0 {
                    crate::describe::missing!($($default)?)
                } else {
                    left -= 1;
                    crate::codec::Wire::read(reader)?
                },)* };
                reader.skip(left)?;
                Ok(message)
            }
        }
    };
}

macro_rules! default {
    () => {
        Default::default()
    };
    ($default:expr) => {
        $default
    };
}

macro_rules! missing {
    () => {
        return Err(crate::codec::BadBody("a field is missing"))
    };
    ($default:expr) => {
        $default
    };
}

/// Defines messages that appear only inside other messages.
macro_rules! parts {
    ($($(#[$meta:meta])* $name:ident $fields:tt)*) => { $(
        crate::describe::fields! { $(#[$meta])* $name $fields }

        impl crate::codec::Wire for $name {
            fn write(&self, out: &mut Vec<u8>) {
                crate::codec::write_array(<Self as crate::codec::Fields>::COUNT, out);
                crate::codec::Fields::write_fields(self, out);
            }

            fn read(reader: &mut crate::codec::Reader<'_>) -> crate::codec::Result<Self> {
                let count = reader.array()?;
                crate::codec::Fields::read_fields(reader, count)
            }
        }
    )* };
}

/// Defines the tagged messages, and the `Message` enum that has a variant for each of them.
macro_rules! messages {
    ($($(#[$meta:meta])* $name:ident = $tag:literal $fields:tt)*) => {
        $(crate::describe::fields! { $(#[$meta])* $name $fields })*
        crate::describe::one_of! {
            /// Any message that can be the body of a frame.
            Message { $($name = $tag,)* }
        }
    };
}

/// Defines an enum whose variants are tagged messages.
macro_rules! one_of {
    ($(#[$meta:meta])* $name:ident { $($variant:ident = $tag:literal,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[allow(missing_docs)]
        #[non_exhaustive]
        pub enum $name { $($variant($variant),)* }

        impl crate::codec::Wire for $name {
            fn write(&self, out: &mut Vec<u8>) {
                match self { $(Self::$variant(message) => {
                    crate::codec::write_array(1 + <$variant as crate::codec::Fields>::COUNT, out);
                    crate::codec::Wire::write(&($tag as u64), out);
                    crate::codec::Fields::write_fields(message, out);
                })* }
            }

            fn read(reader: &mut crate::codec::Reader<'_>) -> crate::codec::Result<Self> {
                let Some(count) = reader.array()?.checked_sub(1) else {
                    return Err(crate::codec::BadBody("an empty array instead of a message"));
                };
                let tag: u64 = crate::codec::Wire::read(reader)?;
                reader.nested(|reader| match tag {
                    $($tag => crate::codec::Fields::read_fields(reader, count).map(Self::$variant),)*
                    _ => Err(crate::codec::BadBody("a message that does not belong there")),
                })
            }
        }

        $(impl From<$variant> for $name {
            fn from(message: $variant) -> Self {
                Self::$variant(message)
            }
        })*

        $(impl TryFrom<$name> for $variant {
            type Error = $name;

            fn try_from(message: $name) -> Result<Self, $name> {
                match message {
                    $name::$variant(message) => Ok(message),
                    other => Err(other),
                }
            }
        })*
    };
}

/// Defines an enum that preserves unknown values from later protocol versions.
macro_rules! enumeration {
    ($(#[$meta:meta])* $name:ident { $($variant:ident = $number:literal,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[allow(missing_docs)]
        #[non_exhaustive]
        pub enum $name {
            $($variant,)*
            /// A value that this client version does not recognize.
            Other(i64),
        }

        impl Default for $name {
            fn default() -> Self {
                Self::from(0)
            }
        }

        impl From<i64> for $name {
            fn from(number: i64) -> Self {
                match number {
                    $($number => Self::$variant,)*
                    _ => Self::Other(number),
                }
            }
        }

        impl From<$name> for i64 {
            fn from(value: $name) -> Self {
                match value {
                    $($name::$variant => $number,)*
                    $name::Other(number) => number,
                }
            }
        }

        impl crate::codec::Wire for $name {
            fn write(&self, out: &mut Vec<u8>) {
                i64::from(*self).write(out);
            }

            fn read(reader: &mut crate::codec::Reader<'_>) -> crate::codec::Result<Self> {
                i64::read(reader).map(Self::from)
            }
        }
    };
}

/// Declares each request's response type, and whether the request can be resent when its outcome is unknown.
macro_rules! requests {
    ($($request:ident => $response:ident, $is_repeatable:expr;)*) => {
        impl Message {
            /// Returns a predicate that checks whether a message has the correct response type for this request.
            pub(crate) fn answer_test(&self) -> fn(&Self) -> bool {
                match self {
                    $(Self::$request(_) => |answer| matches!(answer, Self::$response(_)),)*
                    _ => |_| false,
                }
            }
        }

        $(impl crate::request::Request for $request {
            type Response = $response;

            fn is_repeatable(&self) -> bool {
                let judge: fn(&Self) -> bool = $is_repeatable;
                judge(self)
            }
        })*
    };
}

pub(crate) use {default, enumeration, fields, messages, missing, one_of, parts, requests};
