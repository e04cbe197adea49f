//! The parsers of this crate, for the fuzzer.

use skep_objects::PRE_DEPLOY_LABEL;
use skep_schedule::ZonedSchedule;

use crate::settings::Hook;

/// Reads a text as a schedule and as the command of a hook.
pub fn label(bytes: &[u8]) {
    const NOW: i64 = 1_800_000_000;
    let text = &*String::from_utf8_lossy(bytes);
    if let Ok(schedule) = ZonedSchedule::parse(text, "Europe/Berlin") {
        assert!(schedule.next_after(NOW, 0).is_some_and(|next| next > NOW));
    }
    if let Ok(Some(hook)) = Hook::read(&[(PRE_DEPLOY_LABEL.to_owned(), text.to_owned())].into()) {
        assert!(!hook.command.is_empty());
    }
}

#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    [
        "0 3 * * mon-fri",
        "*/5 1,2 * 29 2 ?",
        "CRON_TZ=Asia/Tokyo @daily",
        "every 1h30m",
        "sh -c 'a && b'",
    ]
    .map(Vec::from)
    .into()
}
