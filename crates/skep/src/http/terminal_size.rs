//! The size of a terminal, from the query of a request.

use super::error::{ApiError, Result};
use super::query::Query;

/// Height and width.
pub fn of(query: &Query) -> Result<(u16, u16)> {
    let side = |name: &str, side: &str| {
        let text = query.get(name);
        cells(text)
            .map_err(|why| ApiError::invalid(format!("invalid resize {side} {text:?}: {why}")))
    };
    Ok((side("h", "height")?, side("w", "width")?))
}

/// A number of 32 bits, as the API has it; a terminal has no more than 65535 lines or columns.
fn cells(text: &str) -> Result<u16, &'static str> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err("invalid syntax");
    }
    let number: u32 = text.parse().map_err(|_| "value out of range")?;
    Ok(u16::try_from(number).unwrap_or(u16::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_number_is_distinguished_from_what_is_out_of_range() {
        for (text, expect) in [
            ("24", Ok(24)),
            ("100000", Ok(u16::MAX)),
            ("", Err("invalid syntax")),
            ("x", Err("invalid syntax")),
            ("-x", Err("invalid syntax")),
            ("+1", Err("invalid syntax")),
            ("-1", Err("value out of range")),
            ("4294967296", Err("value out of range")),
        ] {
            assert_eq!(cells(text), expect, "{text:?}");
        }
    }
}
