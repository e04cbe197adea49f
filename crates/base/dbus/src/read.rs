//! Decodes values that another program sent.

use crate::error::BusError;
use crate::value::{Value, alignment};

/// How deep values may be nested.
const MAX_DEPTH: usize = 32;

const TOO_SHORT: BusError = BusError::Malformed("it ends too early");
const BAD_SIGNATURE: BusError = BusError::Malformed("invalid type in signature");
const TOO_DEEP: BusError = BusError::Malformed("values are nested too deeply");

#[derive(Debug)]
pub(crate) struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    /// Reads from the offset `at`. Alignment counts from the beginning of the bytes.
    pub fn new(bytes: &'a [u8], at: usize) -> Self {
        Self { bytes, at }
    }

    pub fn align(&mut self, to: usize) {
        self.at = self.at.next_multiple_of(to);
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], BusError> {
        let end = self.at.checked_add(length).ok_or(TOO_SHORT)?;
        let taken = self.bytes.get(self.at..end).ok_or(TOO_SHORT)?;
        self.at = end;
        Ok(taken)
    }

    fn number<const N: usize>(&mut self) -> Result<[u8; N], BusError> {
        self.align(N);
        self.take(N)?.try_into().map_err(|_| TOO_SHORT)
    }

    pub fn u32(&mut self) -> Result<u32, BusError> {
        self.number().map(u32::from_le_bytes)
    }

    fn text(&mut self, length: usize) -> Result<String, BusError> {
        let text = self.take(length)?.to_vec();
        self.take(1)?;
        String::from_utf8(text).map_err(|_| BusError::Malformed("a string is not valid UTF-8"))
    }

    fn long_text(&mut self) -> Result<String, BusError> {
        let length = self.u32()? as usize;
        self.text(length)
    }

    fn signature(&mut self) -> Result<String, BusError> {
        let length = self.take(1)?[0];
        self.text(length.into())
    }

    pub fn values(&mut self, signature: &str) -> Result<Vec<Value>, BusError> {
        self.several(signature.as_bytes(), 0)
    }

    fn several(&mut self, mut signature: &[u8], depth: usize) -> Result<Vec<Value>, BusError> {
        let mut values = Vec::new();
        while !signature.is_empty() {
            let (first, rest) = split(signature)?;
            values.push(self.value(first, depth)?);
            signature = rest;
        }
        Ok(values)
    }

    /// Reads a value of one complete type.
    fn value(&mut self, signature: &[u8], depth: usize) -> Result<Value, BusError> {
        if depth > MAX_DEPTH {
            return Err(TOO_DEEP);
        }
        Ok(match signature[0] {
            b'y' => Value::Byte(self.take(1)?[0]),
            b'b' => Value::Bool(self.u32()? != 0),
            b'n' => Value::I16(i16::from_le_bytes(self.number()?)),
            b'q' => Value::U16(u16::from_le_bytes(self.number()?)),
            b'i' => Value::I32(i32::from_le_bytes(self.number()?)),
            b'u' => Value::U32(self.u32()?),
            b'h' => Value::Descriptor(self.u32()?),
            b'x' => Value::I64(i64::from_le_bytes(self.number()?)),
            b't' => Value::U64(u64::from_le_bytes(self.number()?)),
            b'd' => Value::F64(f64::from_le_bytes(self.number()?)),
            b's' => Value::Text(self.long_text()?),
            b'o' => Value::Path(self.long_text()?),
            b'g' => Value::Signature(self.signature()?),
            b'v' => {
                let inner = self.signature()?;
                let (first, rest) = split(inner.as_bytes())?;
                if !rest.is_empty() {
                    return Err(BAD_SIGNATURE);
                }
                Value::Variant(Box::new(self.value(first, depth + 1)?))
            }
            b'a' => self.array(&signature[1..], depth)?,
            b'(' => {
                self.align(8);
                Value::Struct(self.several(&signature[1..signature.len() - 1], depth + 1)?)
            }
            b'{' => {
                self.align(8);
                let (key, value) = split(&signature[1..signature.len() - 1])?;
                let key = self.value(key, depth + 1)?;
                Value::Entry(Box::new((key, self.value(value, depth + 1)?)))
            }
            _ => return Err(BAD_SIGNATURE),
        })
    }

    fn array(&mut self, item: &[u8], depth: usize) -> Result<Value, BusError> {
        let length = self.u32()? as usize;
        self.align(alignment(item[0]));
        let end = self.at.checked_add(length).ok_or(TOO_SHORT)?;
        if end > self.bytes.len() {
            return Err(TOO_SHORT);
        }
        let mut items = Vec::new();
        while self.at < end {
            items.push(self.value(item, depth + 1)?);
        }
        if self.at != end {
            return Err(BusError::Malformed("an array ends within an item"));
        }
        let item = String::from_utf8_lossy(item).into_owned();
        Ok(Value::Array(item, items))
    }
}

/// Splits a signature after its first complete type.
fn split(signature: &[u8]) -> Result<(&[u8], &[u8]), BusError> {
    let length = type_length(signature, 0)?;
    Ok(signature.split_at(length))
}

/// The length of the first complete type. Every type's value has at least one byte, so reading an array
/// terminates.
fn type_length(signature: &[u8], depth: usize) -> Result<usize, BusError> {
    if depth > MAX_DEPTH {
        return Err(TOO_DEEP);
    }
    match signature.first() {
        Some(b'a') => Ok(1 + type_length(&signature[1..], depth + 1)?),
        Some(open @ (b'(' | b'{')) => {
            let (close, mut at, mut fields) = (if *open == b'(' { b')' } else { b'}' }, 1, 0);
            while signature.get(at).is_some_and(|code| *code != close) {
                at += type_length(&signature[at..], depth + 1)?;
                fields += 1;
            }
            let fits = if *open == b'(' {
                fields > 0
            } else {
                fields == 2
            };
            match fits && at < signature.len() {
                true => Ok(at + 1),
                false => Err(BAD_SIGNATURE),
            }
        }
        Some(code) if b"ybnqiuhxtdsogv".contains(code) => Ok(1),
        _ => Err(BAD_SIGNATURE),
    }
}
