//! Lets serde read JSON by the rules of the Kubernetes API, which differ from those of `serde_json` in two ways.
//!
//! A member that is `null` is not set. And a list is never a struct: `serde_json` would read `status: []` as an empty status.

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{Deserializer, Error as _, IntoDeserializer, Visitor};
use serde_json::{Error, Value};

/// A part of an object.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ApiValue<'a>(pub &'a Value);

impl<'a> Deserializer<'a> for ApiValue<'a> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Object(members) => {
                let set = members.iter().filter(|(_, member)| !member.is_null());
                visitor.visit_map(MapDeserializer::new(set.map(|(key, member)| (key.as_str(), Self(member)))))
            }
            Value::Array(entries) => visitor.visit_seq(SeqDeserializer::new(entries.iter().map(Self))),
            scalar => scalar.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_struct<V: Visitor<'a>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        if self.0.is_object() { self.deserialize_any(visitor) } else { Err(Error::custom("expected an object")) }
    }

    // The stored types have no enums or tuples. An unknown name must stay readable, so they store names as strings.
    serde::forward_to_deserialize_any! {
        <V: Visitor<'a>>
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct newtype_struct seq
        tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'a> IntoDeserializer<'a, Error> for ApiValue<'a> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
