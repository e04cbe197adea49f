//! Decodes JSON whose keys may have any case, as Go does.

use serde::de::{self, DeserializeSeed, IntoDeserializer, Visitor};
use serde_json::{Error, Map, Value};

use super::{FieldPath, kind_of};

/// A value whose keys are matched to struct fields regardless of case.
pub(super) struct CaseFoldedValue<'p>(pub(super) Value, pub(super) &'p FieldPath<'p>);

/// The fields of `object` under the names that the struct expects; the last duplicate wins.
fn fields(
    object: Map<String, Value>,
    fields: &'static [&'static str],
) -> Vec<(&'static str, Value)> {
    let mut known: Vec<(&'static str, Value)> = Vec::with_capacity(object.len());
    for (key, value) in object {
        let exact = fields.iter().find(|field| **field == key);
        let Some(name) = exact.or_else(|| fields.iter().find(|f| f.eq_ignore_ascii_case(&key)))
        else {
            continue;
        };
        if value.is_null() {
            continue;
        }
        match known.iter_mut().find(|(seen, _)| seen == name) {
            Some(slot) => slot.1 = value,
            None => known.push((name, value)),
        }
    }
    known
}

/// Serves the fields of a struct one after the other.
struct Fields<'p> {
    fields: std::vec::IntoIter<(&'static str, Value)>,
    pub(super) next: Option<(&'static str, Value)>,
    pub(super) structure: &'static str,
    pub(super) place: &'p FieldPath<'p>,
}

impl<'de> de::MapAccess<'de> for Fields<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        self.next = self.fields.next();
        let key = self.next.as_ref().map(|(name, _)| *name);
        key.map(|key| seed.deserialize(key.into_deserializer()))
            .transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let (field, value) = self.next.take().unwrap_or_default();
        let place = FieldPath {
            outer: Some(self.place),
            structure: self.structure,
            field,
        };
        seed.deserialize(CaseFoldedValue(value, &place))
    }
}

/// Serves the entries of a map one after the other.
struct Entries<'p> {
    entries: serde_json::map::IntoIter,
    pub(super) value: Value,
    pub(super) place: &'p FieldPath<'p>,
}

impl<'de> de::MapAccess<'de> for Entries<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        let Some((key, value)) = self.entries.next() else {
            return Ok(None);
        };
        self.value = value;
        seed.deserialize(key.into_deserializer()).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(CaseFoldedValue(self.value.take(), self.place))
    }
}

struct Items<'p>(std::vec::IntoIter<Value>, &'p FieldPath<'p>);

impl<'de> de::SeqAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        self.0
            .next()
            .map(|value| seed.deserialize(CaseFoldedValue(value, self.1)))
            .transpose()
    }
}

/// Methods for a scalar: `null` is its zero value, as in Go; another type is reported in Go's words.
macro_rules! scalars {
    ($($method:ident: $zero:expr => $visit:ident, $kind:ident $wanted:literal;)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            match self.0 {
                Value::Null => visitor.$visit($zero),
                value @ Value::$kind(_) => {
                    let got = number(&value);
                    de::Deserializer::$method(value, visitor).map_err(|error| match got {
                        Some(got) => self.1.mismatch(&got, $wanted),
                        None => error,
                    })
                }
                value => Err(self.1.mismatch(&kind_of(&value), $wanted)),
            }
        }
    )*};
}

/// A number that may not fit its target type.
fn number(value: &Value) -> Option<String> {
    value.as_number().map(|number| format!("number {number}"))
}

impl<'de> de::Deserializer<'de> for CaseFoldedValue<'_> {
    type Error = Error;

    scalars! {
        deserialize_bool: false => visit_bool, Bool "bool";
        deserialize_i8: 0 => visit_i8, Number "int8";
        deserialize_i16: 0 => visit_i16, Number "int16";
        deserialize_i32: 0 => visit_i32, Number "int32";
        deserialize_i64: 0 => visit_i64, Number "int64";
        deserialize_u8: 0 => visit_u8, Number "uint8";
        deserialize_u16: 0 => visit_u16, Number "uint16";
        deserialize_u32: 0 => visit_u32, Number "uint32";
        deserialize_u64: 0 => visit_u64, Number "uint64";
        deserialize_f32: 0.0 => visit_f32, Number "float32";
        deserialize_f64: 0.0 => visit_f64, Number "float64";
        deserialize_str: "" => visit_str, String "string";
        deserialize_string: "" => visit_str, String "string";
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Array(_) => self.deserialize_seq(visitor),
            Value::Object(_) => self.deserialize_map(visitor),
            value => de::Deserializer::deserialize_any(value, visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let items = match self.0 {
            Value::Null => Vec::new(),
            Value::Array(items) => items,
            value => return Err(self.1.mismatch(&kind_of(&value), "[]string")),
        };
        visitor.visit_seq(Items(items.into_iter(), self.1))
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        _len: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _len: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let entries = match self.0 {
            Value::Null => Map::new(),
            Value::Object(object) => object,
            value => return Err(self.1.mismatch(&kind_of(&value), "map[string]string")),
        };
        visitor.visit_map(Entries {
            entries: entries.into_iter(),
            value: Value::Null,
            place: self.1,
        })
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let object = match self.0 {
            Value::Null => Map::new(),
            Value::Object(object) => object,
            value => return Err(self.1.mismatch(&kind_of(&value), name)),
        };
        visitor.visit_map(Fields {
            fields: fields(object, names).into_iter(),
            next: None,
            structure: name,
            place: self.1,
        })
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    serde::forward_to_deserialize_any! { i128 u128 char bytes byte_buf unit unit_struct identifier ignored_any }
}
