//! Describes JSON syntax errors in the words of Go's parser, which clients show and sometimes compare.

/// Why a value cannot be read.
#[derive(Debug, PartialEq, Eq)]
enum Fault {
    /// The text ends within it.
    End,
    /// An unexpected byte, and the context in which it occurs.
    Byte(u8, &'static str),
}

type Step = Result<(), Fault>;

/// The object or array that contains a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Enclosure {
    Object,
    Array,
}

/// The syntax error in the first value of a text; `None` where Go would find none.
pub(super) fn fault(text: &[u8]) -> Option<String> {
    let mut scanner = Scanner { text, at: 0 };
    match scanner.value() {
        Ok(()) => None,
        Err(Fault::End) => Some("unexpected EOF".to_owned()),
        Err(Fault::Byte(byte, place)) => {
            Some(format!("invalid character {} {place}", quoted(byte)))
        }
    }
}

struct Scanner<'a> {
    text: &'a [u8],
    at: usize,
}

impl Scanner<'_> {
    fn next(&mut self) -> Result<u8, Fault> {
        let byte = *self.text.get(self.at).ok_or(Fault::End)?;
        self.at += 1;
        Ok(byte)
    }

    /// The next byte that is not whitespace.
    fn next_solid(&mut self) -> Result<u8, Fault> {
        loop {
            let byte = self.next()?;
            if !matches!(byte, b' ' | b'\t' | b'\r' | b'\n') {
                return Ok(byte);
            }
        }
    }

    fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    /// One value with all that is in it, however deep.
    fn value(&mut self) -> Step {
        let mut within = Vec::new();
        loop {
            if self.begin(&mut within)? {
                continue;
            }
            // A value has ended, and its enclosing object or array may end too.
            loop {
                let Some(outer) = within.last() else {
                    return Ok(());
                };
                match (outer, self.next_solid()?) {
                    (Enclosure::Object, b',') => {
                        self.key()?;
                        break;
                    }
                    (Enclosure::Array, b',') => break,
                    (Enclosure::Object, b'}') | (Enclosure::Array, b']') => {
                        within.pop();
                    }
                    (Enclosure::Object, byte) => {
                        return Err(Fault::Byte(byte, "after object key:value pair"));
                    }
                    (Enclosure::Array, byte) => {
                        return Err(Fault::Byte(byte, "after array element"));
                    }
                }
            }
        }
    }

    /// Reads a complete value, or enters an object or array that continues, and then returns true.
    fn begin(&mut self, within: &mut Vec<Enclosure>) -> Result<bool, Fault> {
        match self.next_solid()? {
            b'{' => {
                if self.ends_at_once(b'}')? {
                    return Ok(false);
                }
                self.key()?;
                within.push(Enclosure::Object);
                return Ok(true);
            }
            b'[' => {
                if self.ends_at_once(b']')? {
                    return Ok(false);
                }
                within.push(Enclosure::Array);
                return Ok(true);
            }
            b'"' => self.string()?,
            b'-' => match self.next()? {
                digit @ b'0'..=b'9' => self.number(digit)?,
                byte => return Err(Fault::Byte(byte, "in numeric literal")),
            },
            digit @ b'0'..=b'9' => self.number(digit)?,
            b't' => self.literal("true")?,
            b'f' => self.literal("false")?,
            b'n' => self.literal("null")?,
            byte => return Err(Fault::Byte(byte, "looking for beginning of value")),
        }
        Ok(false)
    }

    fn ends_at_once(&mut self, end: u8) -> Result<bool, Fault> {
        let is_end = self.next_solid()? == end;
        if !is_end {
            self.at -= 1;
        }
        Ok(is_end)
    }

    /// A key with its colon.
    fn key(&mut self) -> Step {
        match self.next_solid()? {
            b'"' => self.string()?,
            byte => {
                return Err(Fault::Byte(
                    byte,
                    "looking for beginning of object key string",
                ));
            }
        }
        match self.next_solid()? {
            b':' => Ok(()),
            byte => Err(Fault::Byte(byte, "after object key")),
        }
    }

    fn string(&mut self) -> Step {
        loop {
            match self.next()? {
                b'"' => return Ok(()),
                b'\\' => self.escape()?,
                byte @ 0..=0x1f => return Err(Fault::Byte(byte, "in string literal")),
                _ => {}
            }
        }
    }

    fn escape(&mut self) -> Step {
        match self.next()? {
            b'b' | b'f' | b'n' | b'r' | b't' | b'\\' | b'/' | b'"' => Ok(()),
            b'u' => {
                for _ in 0..4 {
                    let byte = self.next()?;
                    if !byte.is_ascii_hexdigit() {
                        return Err(Fault::Byte(byte, "in \\u hexadecimal character escape"));
                    }
                }
                Ok(())
            }
            byte => Err(Fault::Byte(byte, "in string escape code")),
        }
    }

    fn digits(&mut self) {
        while self.peek().is_some_and(|byte| byte.is_ascii_digit()) {
            self.at += 1;
        }
    }

    /// What follows the first digit. A zero stands alone.
    fn number(&mut self, first: u8) -> Step {
        if first != b'0' {
            self.digits();
        }
        if self.peek() == Some(b'.') {
            self.at += 1;
            self.digit("after decimal point in numeric literal")?;
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            self.at += 1;
            if matches!(self.peek(), Some(b'+' | b'-')) {
                self.at += 1;
            }
            self.digit("in exponent of numeric literal")?;
        }
        Ok(())
    }

    fn digit(&mut self, place: &'static str) -> Step {
        match self.next()? {
            b'0'..=b'9' => {
                self.digits();
                Ok(())
            }
            byte => Err(Fault::Byte(byte, place)),
        }
    }

    /// The rest of a word whose first letter was read.
    fn literal(&mut self, word: &'static str) -> Step {
        for (at, expected) in word.bytes().enumerate().skip(1) {
            let byte = self.next()?;
            if byte != expected {
                return Err(Fault::Byte(byte, expecting(word, at)));
            }
        }
        Ok(())
    }
}

fn expecting(word: &str, at: usize) -> &'static str {
    match (word, at) {
        ("true", 1) => "in literal true (expecting 'r')",
        ("true", 2) => "in literal true (expecting 'u')",
        ("true", _) => "in literal true (expecting 'e')",
        ("false", 1) => "in literal false (expecting 'a')",
        ("false", 2) => "in literal false (expecting 'l')",
        ("false", 3) => "in literal false (expecting 's')",
        ("false", _) => "in literal false (expecting 'e')",
        (_, 1) => "in literal null (expecting 'u')",
        (_, _) => "in literal null (expecting 'l')",
    }
}

/// A byte as Go quotes it: by itself it is a character of Latin-1.
fn quoted(byte: u8) -> String {
    match byte {
        b'\'' => r"'\''".to_owned(),
        b'"' => "'\"'".to_owned(),
        b'\\' => r"'\\'".to_owned(),
        0x07 => r"'\a'".to_owned(),
        0x08 => r"'\b'".to_owned(),
        0x0b => r"'\v'".to_owned(),
        0x0c => r"'\f'".to_owned(),
        b'\n' => r"'\n'".to_owned(),
        b'\r' => r"'\r'".to_owned(),
        b'\t' => r"'\t'".to_owned(),
        0..=0x1f | 0x7f => format!("'\\x{byte:02x}'"),
        0x80..=0xa0 | 0xad => format!("'\\u{byte:04x}'"),
        _ => format!("'{}'", char::from(byte)),
    }
}

#[cfg(test)]
mod tests;
