//! Encodes values in little-endian order.

use crate::value::{Value, alignment};

#[derive(Debug, Default)]
pub(crate) struct Writer {
    pub bytes: Vec<u8>,
}

impl Writer {
    pub fn align(&mut self, to: usize) {
        let length = self.bytes.len().next_multiple_of(to);
        self.bytes.resize(length, 0);
    }

    /// Writes a length or a number. Messages are far below 4 GiB.
    pub fn length(&mut self, length: usize) {
        self.align(4);
        let length = u32::try_from(length).unwrap_or(u32::MAX);
        self.bytes.extend(length.to_le_bytes());
    }

    fn number(&mut self, bytes: &[u8]) {
        self.align(bytes.len());
        self.bytes.extend(bytes);
    }

    fn text(&mut self, text: &str) {
        self.length(text.len());
        self.bytes.extend(text.as_bytes());
        self.bytes.push(0);
    }

    fn signature(&mut self, signature: &str) {
        self.bytes
            .push(u8::try_from(signature.len()).unwrap_or(u8::MAX));
        self.bytes.extend(signature.as_bytes());
        self.bytes.push(0);
    }

    pub fn values(&mut self, values: &[Value]) {
        for value in values {
            self.value(value);
        }
    }

    pub fn value(&mut self, value: &Value) {
        match value {
            Value::Byte(it) => self.bytes.push(*it),
            Value::Bool(it) => self.length(usize::from(*it)),
            Value::I16(it) => self.number(&it.to_le_bytes()),
            Value::U16(it) => self.number(&it.to_le_bytes()),
            Value::I32(it) => self.number(&it.to_le_bytes()),
            Value::U32(it) | Value::Descriptor(it) => self.number(&it.to_le_bytes()),
            Value::I64(it) => self.number(&it.to_le_bytes()),
            Value::U64(it) => self.number(&it.to_le_bytes()),
            Value::F64(it) => self.number(&it.to_le_bytes()),
            Value::Text(it) | Value::Path(it) => self.text(it),
            Value::Signature(it) => self.signature(it),
            Value::Array(item, items) => self.array(item, items),
            Value::Struct(fields) => {
                self.align(8);
                self.values(fields);
            }
            Value::Entry(entry) => {
                self.align(8);
                self.value(&entry.0);
                self.value(&entry.1);
            }
            Value::Variant(it) => {
                self.signature(&it.signature());
                self.value(it);
            }
        }
    }

    /// The length does not include the padding before the first item.
    fn array(&mut self, item: &str, items: &[Value]) {
        self.length(0);
        let length_at = self.bytes.len() - 4;
        self.align(alignment(item.bytes().next().unwrap_or(b'y')));
        let begin = self.bytes.len();
        self.values(items);
        let length = u32::try_from(self.bytes.len() - begin).unwrap_or(u32::MAX);
        self.bytes[length_at..length_at + 4].copy_from_slice(&length.to_le_bytes());
    }
}
