//! The methods of times, durations, file modes and ports.

mod tables;

use serde_json::Value;
use time::{Duration, Month, OffsetDateTime, UtcOffset};

use self::tables::{DURATION, MODE, NAMED, NETWORK_MODE, PORT, TIME, UNFIT};
use super::functions::Function;
use super::layout::{moment, shown, written};
use super::typed_value::{TypeHint, TypedValue};
use super::values::print;
use skep_objects::go_duration;

/// Nanoseconds from the beginning of year 1 to 1970.
const BEFORE_UNIX: i128 = 62_135_596_800 * 1_000_000_000;

/// Finds a method of the value, or of the value that it points to.
pub(super) fn find(held: &TypedValue, name: &str) -> Option<&'static Function> {
    let TypeHint::Go(of) = held.type_hint else {
        return None;
    };
    let all: &[Function] = match of.trim_start_matches('*') {
        "time.Time" => &TIME,
        "time.Duration" => &DURATION,
        "os.FileMode" => &MODE,
        "time.Month" | "time.Weekday" => &NAMED,
        "nat.Port" => &PORT,
        "container.NetworkMode" => &NETWORK_MODE,
        _ => return None,
    };
    all.iter().find(|method| method.name() == name)
}

/// Calls a method without arguments. `None` if there is no such method.
pub(super) fn plain(held: &TypedValue, name: &str) -> Option<Result<TypedValue, String>> {
    if held.type_hint == TypeHint::Go("time.Time")
        && let Some((_, why)) = UNFIT.iter().find(|(method, _)| *method == name)
    {
        return Some(Err((*why).to_owned()));
    }
    let method = find(held, name)?;
    let counted = method.check_count(name, 0, 0);
    Some(counted.and_then(|()| invoke(held, name, &[])))
}

/// Calls an existing method with checked arguments.
pub(super) fn invoke(
    held: &TypedValue,
    name: &str,
    args: &[TypedValue],
) -> Result<TypedValue, String> {
    if held.value.is_null() && held.type_name().starts_with('*') {
        return Err(format!(
            "nil pointer evaluating {}.{name}",
            held.type_name()
        ));
    }
    let held = held.clone().pointed();
    if name == "String" {
        return Ok(TypedValue::text(print(&held)));
    }
    let found = match held.type_name().as_str() {
        "time.Time" => of_time(moment(&held.value), name, args),
        "time.Duration" => of_duration(held.value.as_i64().unwrap_or(0), name, args),
        "os.FileMode" => of_mode(held.value.as_u64().unwrap_or(0), name),
        _ => of_text(held.value.as_str().unwrap_or_default(), name),
    };
    found.ok_or_else(|| format!("{name}: out of range"))
}

fn whole(number: impl Into<i64>) -> TypedValue {
    TypedValue::new(Value::from(number.into()), "int64")
}

fn nanos(of: i128) -> Option<TypedValue> {
    i64::try_from(of).ok().map(whole)
}

fn of_time(time: OffsetDateTime, name: &str, args: &[TypedValue]) -> Option<TypedValue> {
    let other = || args.first().map(|held| moment(&held.value));
    let number = |at: usize| args.get(at).and_then(|held| held.value.as_i64());
    let unix = time.unix_timestamp_nanos();
    let told = |time: OffsetDateTime| TypedValue::new(written(time).into(), "time.Time");
    Some(match name {
        "Unix" => whole(time.unix_timestamp()),
        "UnixMilli" => nanos(unix.div_euclid(1_000_000))?,
        "UnixMicro" => nanos(unix.div_euclid(1000))?,
        "UnixNano" => nanos(unix)?,
        "Year" => TypedValue::number(time.year()),
        "Month" => TypedValue::new(u8::from(time.month()).into(), "time.Month"),
        "Day" => TypedValue::number(time.day()),
        "Weekday" => TypedValue::new(
            time.weekday().number_days_from_sunday().into(),
            "time.Weekday",
        ),
        "YearDay" => TypedValue::number(time.ordinal()),
        "Hour" => TypedValue::number(time.hour()),
        "Minute" => TypedValue::number(time.minute()),
        "Second" => TypedValue::number(time.second()),
        "Nanosecond" => TypedValue::number(time.nanosecond()),
        "IsZero" => TypedValue::bool(unix == -BEFORE_UNIX),
        "UTC" => told(time.to_offset(UtcOffset::UTC)),
        "Local" => told(time.to_offset(local_offset(time))),
        "Location" => TypedValue::text(if time.offset().is_utc() { "UTC" } else { "" }),
        "GoString" => TypedValue::text(go_string(time)),
        "Format" => TypedValue::text(shown(time, &print(args.first()?))),
        "Sub" => TypedValue::new(
            i64::try_from(unix - other()?.unix_timestamp_nanos())
                .ok()?
                .into(),
            "time.Duration",
        ),
        "Before" => TypedValue::bool(time < other()?),
        "After" => TypedValue::bool(time > other()?),
        "Equal" => TypedValue::bool(time == other()?),
        "Compare" => TypedValue::number(time.cmp(&other()?) as i64),
        "Add" => told(time.checked_add(Duration::nanoseconds(number(0)?))?),
        "AddDate" => told(later(time, number(0)?, number(1)?, number(2)?)?),
        "Round" | "Truncate" => {
            let since = unix + BEFORE_UNIX;
            let cut = rounded(since, number(0)?.into(), name == "Round") - BEFORE_UNIX;
            let cut = OffsetDateTime::from_unix_timestamp_nanos(cut).ok()?;
            told(cut.to_offset(time.offset()))
        }
        _ => return None,
    })
}

/// The offset of the local time zone. UTC if it is not known.
fn local_offset(time: OffsetDateTime) -> UtcOffset {
    UtcOffset::local_offset_at(time).unwrap_or(UtcOffset::UTC)
}

/// Adds years, months and days. The 31st of a shorter month is in the next one.
fn later(time: OffsetDateTime, years: i64, months: i64, days: i64) -> Option<OffsetDateTime> {
    let months = i64::from(time.year())
        .checked_add(years)?
        .checked_mul(12)?
        .checked_add(i64::from(u8::from(time.month())) - 1)?
        .checked_add(months)?;
    let year = i32::try_from(months.div_euclid(12)).ok()?;
    let month = Month::try_from(u8::try_from(months.rem_euclid(12) + 1).ok()?).ok()?;
    let first = time::Date::from_calendar_date(year, month, 1).ok()?;
    let days = days.checked_add(i64::from(time.day()) - 1)?;
    let date = first.checked_add(Duration::seconds(days.checked_mul(86_400)?))?;
    Some(time.replace_date(date))
}

/// Rounds to a multiple of a step: to the nearest, or down.
fn rounded(number: i128, step: i128, to_nearest: bool) -> i128 {
    if step <= 0 {
        return number;
    }
    let over = number.rem_euclid(step);
    match to_nearest && over * 2 >= step {
        true => number - over + step,
        false => number - over,
    }
}

/// `time.Date(2026, time.November, 23, 6, 17, 5, 0, time.UTC)`
fn go_string(time: OffsetDateTime) -> String {
    let zone = match time.offset().is_utc() {
        true => "time.UTC",
        false => "time.Location(\"\")",
    };
    format!(
        "time.Date({}, time.{}, {}, {}, {}, {}, {}, {zone})",
        time.year(),
        time.month(),
        time.day(),
        time.hour(),
        time.minute(),
        time.second(),
        time.nanosecond()
    )
}

#[allow(clippy::cast_precision_loss)] // as in Go
fn of_duration(length: i64, name: &str, args: &[TypedValue]) -> Option<TypedValue> {
    let part = |unit: i64| {
        let fraction = (length % unit) as f64 / unit as f64;
        TypedValue::new(((length / unit) as f64 + fraction).into(), "float64")
    };
    let told = |length: i64| TypedValue::new(length.into(), "time.Duration");
    Some(match name {
        "Hours" => part(3_600_000_000_000),
        "Minutes" => part(60_000_000_000),
        "Seconds" => part(1_000_000_000),
        "Milliseconds" => whole(length / 1_000_000),
        "Microseconds" => whole(length / 1000),
        "Nanoseconds" => whole(length),
        "Abs" => told(length.saturating_abs()),
        "Round" | "Truncate" => {
            let step = args.first()?.value.as_i64()?;
            let size = rounded(length.unsigned_abs().into(), step.into(), name == "Round");
            let size = i64::try_from(size).unwrap_or(i64::MAX);
            told(if length < 0 { -size } else { size })
        }
        _ => return None,
    })
}

fn of_mode(mode: u64, name: &str) -> Option<TypedValue> {
    Some(match name {
        "Perm" => TypedValue::new((mode & 0o777).into(), "os.FileMode"),
        "IsDir" => TypedValue::bool(mode >> 31 & 1 == 1),
        "IsRegular" => TypedValue::bool(mode >> 9 == 0),
        _ => return None,
    })
}

/// Calls a method of a port such as `80/tcp`, or of a container's network mode.
fn of_text(text: &str, name: &str) -> Option<TypedValue> {
    let (port, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    Some(match name {
        "Port" => TypedValue::text(port),
        "Proto" => TypedValue::text(protocol),
        "Int" => TypedValue::number(port.parse::<u16>().unwrap_or(0)),
        "IsBridge" => TypedValue::bool(text == "bridge"),
        "IsContainer" => TypedValue::bool(text.starts_with("container:")),
        "IsDefault" => TypedValue::bool(text == "default"),
        "IsHost" => TypedValue::bool(text == "host"),
        "IsUserDefined" => {
            let is_own = matches!(text, "default" | "bridge" | "host" | "none");
            TypedValue::bool(!is_own && !text.starts_with("container:"))
        }
        "IsNone" => TypedValue::bool(text == "none"),
        "NetworkName" if text.starts_with("container:") => TypedValue::text("container"),
        "NetworkName" => TypedValue::text(text),
        _ => return None,
    })
}

/// The word that a number of a named type prints, if there is one.
pub(super) fn word(number: i64, of: &str) -> Option<String> {
    const DAYS: [&str; 7] = [
        "Sunday",
        "Monday",
        "Tuesday",
        "Wednesday",
        "Thursday",
        "Friday",
        "Saturday",
    ];
    match of {
        "time.Duration" => Some(go_duration::print(number)),
        "time.Month" => {
            let month = u8::try_from(number).ok().map(Month::try_from)?;
            month.ok().map(|month| month.to_string())
        }
        "time.Weekday" => usize::try_from(number)
            .ok()
            .and_then(|day| DAYS.get(day))
            .map(|day| (*day).to_owned()),
        _ => None,
    }
}
