//! The values in messages.

/// A value of one of the D-Bus types.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Byte(u8),
    Bool(bool),
    I16(i16),
    U16(u16),
    I32(i32),
    U32(u32),
    I64(i64),
    U64(u64),
    F64(f64),
    Text(String),
    /// The path of an object.
    Path(String),
    Signature(String),
    /// An index into the file descriptors that come with the message.
    Descriptor(u32),
    /// An array: the signature of its items, and the items.
    Array(String, Vec<Value>),
    Struct(Vec<Value>),
    /// An entry of a dictionary, which is an array.
    Entry(Box<(Value, Value)>),
    Variant(Box<Value>),
}

impl Value {
    /// An array of texts.
    pub fn texts<T: Into<String>>(texts: impl IntoIterator<Item = T>) -> Value {
        let texts = texts.into_iter().map(|text| Value::Text(text.into()));
        Value::Array("s".to_owned(), texts.collect())
    }

    /// A dictionary of options by name (`a{sv}`).
    pub fn options<'a>(options: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
        let entry = |(name, value): (&str, Value)| {
            Value::Entry(Box::new((name.into(), Value::Variant(Box::new(value)))))
        };
        Value::Array("{sv}".to_owned(), options.into_iter().map(entry).collect())
    }

    /// An array of named properties (`a(sv)`), as systemd takes them.
    pub fn properties<'a>(properties: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
        let pair = |(name, value): (&str, Value)| {
            Value::Struct(vec![name.into(), Value::Variant(Box::new(value))])
        };
        Value::Array(
            "(sv)".to_owned(),
            properties.into_iter().map(pair).collect(),
        )
    }

    /// A text, or the path of an object.
    pub fn text(&self) -> Option<&str> {
        match self {
            Value::Text(text) | Value::Path(text) => Some(text),
            _ => None,
        }
    }

    /// The items of an array.
    pub fn items(&self) -> &[Value] {
        match self {
            Value::Array(_, items) => items,
            _ => &[],
        }
    }

    /// The D-Bus signature of the value's type.
    pub fn signature(&self) -> String {
        let simple = match self {
            Value::Byte(_) => "y",
            Value::Bool(_) => "b",
            Value::I16(_) => "n",
            Value::U16(_) => "q",
            Value::I32(_) => "i",
            Value::U32(_) => "u",
            Value::I64(_) => "x",
            Value::U64(_) => "t",
            Value::F64(_) => "d",
            Value::Text(_) => "s",
            Value::Path(_) => "o",
            Value::Signature(_) => "g",
            Value::Descriptor(_) => "h",
            Value::Variant(_) => "v",
            Value::Array(item, _) => return format!("a{item}"),
            Value::Struct(fields) => return format!("({})", signature(fields)),
            Value::Entry(entry) => {
                return format!("{{{}{}}}", entry.0.signature(), entry.1.signature());
            }
        };
        simple.to_owned()
    }
}

/// The signature of several values.
pub(crate) fn signature(values: &[Value]) -> String {
    values.iter().map(Value::signature).collect()
}

/// The alignment of a type: its values begin at multiples of this.
pub(crate) fn alignment(code: u8) -> usize {
    match code {
        b'n' | b'q' => 2,
        b'b' | b'i' | b'u' | b's' | b'o' | b'a' | b'h' => 4,
        b'x' | b't' | b'd' | b'(' | b'{' => 8,
        _ => 1,
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Value::Text(text.to_owned())
    }
}

impl From<bool> for Value {
    fn from(is: bool) -> Self {
        Value::Bool(is)
    }
}

impl From<u32> for Value {
    fn from(number: u32) -> Self {
        Value::U32(number)
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Value::U64(number)
    }
}
