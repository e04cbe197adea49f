//! Values of flags: durations, sizes, CPUs.

pub use skep_objects::go_duration::parse as parse_duration;

/// A size: `64m`, `1.5GiB`, `100`; units are powers of 1024.
pub fn parse_bytes(text: &str) -> Result<i64, String> {
    let bad = || format!("invalid size: '{text}'");
    let lower = text.trim().to_ascii_lowercase();
    let digits = lower
        .find(|c: char| !c.is_ascii_digit() && c != '.')
        .unwrap_or(lower.len());
    let number: f64 = lower[..digits].parse().map_err(|_| bad())?;
    let unit = lower[digits..].trim_start();
    let power = match unit.trim_end_matches("ib").trim_end_matches('b') {
        "" => 0,
        "k" => 1,
        "m" => 2,
        "g" => 3,
        "t" => 4,
        "p" => 5,
        _ => return Err(format!("invalid suffix: '{unit}'")),
    };
    let bytes = number * 1024f64.powi(power);
    if bytes >= i64::MAX as f64 {
        return Err(bad());
    }
    #[allow(clippy::cast_possible_truncation)]
    // within range; parts of a byte are dropped, as Docker does
    Ok(bytes as i64)
}

/// Decimal CPUs, in billionths.
pub fn parse_cpus(text: &str) -> Result<i64, String> {
    let bad = || format!("failed to parse {text} as a rational number");
    let (top, bottom) = text.split_once('/').unwrap_or((text, "1"));
    let (number, power) = top.split_once(['e', 'E']).unwrap_or((top, "0"));
    let (whole, part) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && part.is_empty() || part.starts_with(['-', '+']) {
        return Err(bad());
    }
    let digits: i128 = format!("{whole}{part}").parse().map_err(|_| bad())?;
    let bottom: i128 = bottom.parse().ok().filter(|n| *n > 0).ok_or_else(bad)?;
    let power: i32 = power.parse().map_err(|_| bad())?;
    let behind = i32::try_from(part.len()).map_err(|_| bad())?;
    // In billionths.
    let power = power
        .checked_sub(behind)
        .and_then(|power| power.checked_add(9))
        .ok_or_else(bad)?;
    let scale = 10_i128.checked_pow(power.unsigned_abs()).ok_or_else(bad)?;
    let (top, bottom) = match power {
        0.. => (digits.checked_mul(scale), Some(bottom)),
        _ => (Some(digits), bottom.checked_mul(scale)),
    };
    let (top, bottom) = top.zip(bottom).ok_or_else(bad)?;
    if top % bottom != 0 {
        return Err("value is too precise".to_owned());
    }
    i64::try_from(top / bottom).map_err(|_| bad())
}

/// A duration as Compose reads it, in nanoseconds: Go's, with the units `d` and `w`.
pub fn parse_with_days(text: &str) -> Result<i64, String> {
    let mut in_hours = String::new();
    for piece in text.split_inclusive(['d', 'w']) {
        let mut units = [('d', 24.0), ('w', 168.0)].into_iter();
        let Some((rest, hours)) =
            units.find_map(|(unit, hours)| Some((piece.strip_suffix(unit)?, hours)))
        else {
            in_hours += piece;
            continue;
        };
        let before = rest.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
        let number = rest[before.len()..]
            .parse::<f64>()
            .map_err(|error| error.to_string())?;
        in_hours += &format!("{before}{}h", number * hours);
    }
    parse_duration(&in_hours)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_powers_of_1024() {
        assert_eq!(parse_bytes("64m"), Ok(64 << 20));
        assert_eq!(parse_bytes("1.5GiB"), Ok(3 << 29));
        assert_eq!(parse_bytes("100"), Ok(100));
        assert_eq!(parse_bytes("10q"), Err("invalid suffix: 'q'".into()));
    }

    #[test]
    fn cpus_are_billionths() {
        assert_eq!(parse_cpus("0.5"), Ok(500_000_000));
        assert_eq!(parse_cpus("2"), Ok(2_000_000_000));
        assert_eq!(parse_cpus(".25"), Ok(250_000_000));
        assert_eq!(parse_cpus("1/2"), Ok(500_000_000));
        assert_eq!(parse_cpus("1.5e-1"), Ok(150_000_000));
        for text in ["x", "", ".", "1/0", "1/-2", "0.0000000001", "1e99", "1.-5"] {
            assert!(parse_cpus(text).is_err(), "{text}");
        }
    }
}
