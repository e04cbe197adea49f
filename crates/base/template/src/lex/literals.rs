//! Lexes string, character and number literals.

use super::{Kind, Lexer, is_word};
use crate::quote::quoted;

impl Lexer<'_> {
    pub(super) fn quoted(&mut self, start: usize) -> Result<(), String> {
        let unended = || "unterminated quoted string".to_owned();
        loop {
            let c = self.peek().filter(|c| *c != '\n').ok_or_else(unended)?;
            self.at += c.len_utf8();
            match c {
                '"' => break,
                '\\' => {
                    let next = self.peek().filter(|next| *next != '\n');
                    self.at += next.ok_or_else(unended)?.len_utf8();
                }
                _ => {}
            }
        }
        self.emit(Kind::Quoted, start);
        Ok(())
    }

    pub(super) fn letter(&mut self, start: usize) -> Result<(), String> {
        let unended = || "unterminated character constant".to_owned();
        loop {
            let c = self.peek().filter(|c| *c != '\n').ok_or_else(unended)?;
            self.at += c.len_utf8();
            match c {
                '\'' => break,
                '\\' => self.at += self.peek().ok_or_else(unended)?.len_utf8(),
                _ => {}
            }
        }
        self.emit(Kind::Letter, start);
        Ok(())
    }

    pub(super) fn number(&mut self, start: usize) -> Result<(), String> {
        self.at = start;
        let mut is_number = self.scan_number();
        // A sign after the number makes it complex, and nothing accepts complex numbers.
        if is_number && matches!(self.peek(), Some('+' | '-')) {
            self.scan_number();
            is_number = false;
        }
        if !is_number {
            let text = &self.source[start..self.at];
            return Err(format!("bad number syntax: {}", quoted(text)));
        }
        self.emit(Kind::Number, start);
        Ok(())
    }

    /// Skips a number. Returns whether it ends correctly.
    fn scan_number(&mut self) -> bool {
        self.accept("+-");
        let mut digits = "0123456789_";
        let mut exponent = "eE";
        if self.accept("0") {
            if self.accept("xX") {
                (digits, exponent) = ("0123456789abcdefABCDEF_", "pP");
            } else if self.accept("oO") {
                (digits, exponent) = ("01234567_", "");
            } else if self.accept("bB") {
                (digits, exponent) = ("01_", "");
            }
        }
        self.accept_all(digits);
        if self.accept(".") {
            self.accept_all(digits);
        }
        if self.accept(exponent) {
            self.accept("+-");
            self.accept_all("0123456789_");
        }
        self.accept("i");
        match self.peek().filter(|c| is_word(*c)) {
            Some(c) => {
                self.at += c.len_utf8();
                false
            }
            None => true,
        }
    }

    /// Skips one of these characters, if it is next.
    fn accept(&mut self, letters: &str) -> bool {
        let next = self.peek().filter(|c| letters.contains(*c));
        self.at += next.map_or(0, char::len_utf8);
        next.is_some()
    }

    fn accept_all(&mut self, letters: &str) {
        while self.accept(letters) {}
    }
}
