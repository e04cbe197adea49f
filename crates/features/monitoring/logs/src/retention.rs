//! Decides which segments a node no longer keeps. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use skep_objects::kept_logs::{DiskLimit, LogPolicy};

use crate::segment::Segment;

/// Kept logs give way until this much of the disk is free.
const MIN_FREE_PERCENT: u64 = 10;

/// The file system of the data root, as `df` counts it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Disk {
    pub bytes: u64,
    pub free_bytes: u64,
}

/// The segments by the ids of their services.
#[derive(Debug, Default)]
pub(crate) struct Index(BTreeMap<String, ServiceLogs>);

#[derive(Debug, Default)]
struct ServiceLogs {
    segments: BTreeSet<Segment>,
    bytes: u64,
}

impl Index {
    pub fn add(&mut self, service: &str, segment: Segment) {
        let logs = self.0.entry(service.to_owned()).or_default();
        let bytes = segment.bytes;
        if logs.segments.insert(segment) {
            logs.bytes += bytes;
        }
    }

    pub fn services(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// The oldest first.
    pub fn segments(&self, service: &str) -> impl Iterator<Item = &Segment> {
        self.0
            .get(service)
            .into_iter()
            .flat_map(|logs| &logs.segments)
    }

    /// Takes out what is too old or purged, and then the oldest segments of the largest service until the rest fits.
    pub fn expire(
        &mut self,
        policy: &LogPolicy,
        disk: Disk,
        now: SystemTime,
    ) -> Vec<(String, Segment)> {
        let mut expired = Vec::new();
        let before: u64 = self.0.values().map(|logs| logs.bytes).sum();
        for (service, logs) in &mut self.0 {
            let own = policy.of(service);
            let oldest = now.checked_sub(own.keep);
            let is_expired = |segment: &Segment| {
                own.keep.is_zero()
                    || Some(segment.last) < oldest
                    || Some(segment.first) <= own.purged_until
            };
            // A segment that begins later than both limits is not expired, and nor is any after it.
            let limit = oldest.max(own.purged_until);
            let candidates = logs
                .segments
                .iter()
                .take_while(|segment| own.keep.is_zero() || Some(segment.first) <= limit);
            for segment in Vec::from_iter(candidates.filter(|segment| is_expired(segment)).cloned())
            {
                logs.segments.remove(&segment);
                logs.bytes -= segment.bytes;
                expired.push((service.clone(), segment));
            }
        }
        let allowed = match policy.max_disk {
            DiskLimit::Percent(percent) => disk.bytes / 100 * u64::from(percent),
            DiskLimit::Bytes(bytes) => bytes,
        };
        let room = (before + disk.free_bytes).saturating_sub(disk.bytes / 100 * MIN_FREE_PERCENT);
        let mut total: u64 = self.0.values().map(|logs| logs.bytes).sum();
        while total > allowed.min(room)
            && let Some((service, logs)) = self.0.iter_mut().max_by_key(|(_, logs)| logs.bytes)
            && let Some(segment) = logs.segments.pop_first()
        {
            logs.bytes -= segment.bytes;
            total -= segment.bytes;
            expired.push((service.clone(), segment));
        }
        self.0.retain(|_, logs| !logs.segments.is_empty());
        expired
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use skep_objects::kept_logs::ServiceLogPolicy;

    use super::*;

    const ROOMY: Disk = Disk {
        bytes: 2000,
        free_bytes: 1000,
    };

    fn day(number: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(number * 24 * 3600)
    }

    /// Each segment has the lines of one day, and 10 bytes. Returns the days that stay on day 100.
    fn kept(
        services: &[(&str, std::ops::Range<u64>)],
        policy: &LogPolicy,
        disk: Disk,
    ) -> Vec<Vec<u64>> {
        let mut index = Index::default();
        for (service, days) in services {
            for number in days.clone() {
                let task = number.to_string();
                index.add(
                    service,
                    Segment {
                        first: day(number),
                        last: day(number + 1),
                        task,
                        slot: 1,
                        bytes: 10,
                    },
                );
            }
        }
        index.expire(policy, disk, day(100));
        let days = |service| {
            index
                .segments(service)
                .map(|segment| segment.task.parse().unwrap())
                .collect()
        };
        services.iter().map(|(service, _)| days(service)).collect()
    }

    #[test]
    fn a_segment_stays_until_its_last_line_is_14_days_old() {
        assert_eq!(
            kept(&[("web", 83..87)], &LogPolicy::default(), ROOMY),
            [[85, 86]]
        );
    }

    #[test]
    fn a_noisy_service_displaces_only_its_own_lines() {
        let days = kept(
            &[("quiet", 86..88), ("noisy", 88..100)],
            &LogPolicy::default(),
            ROOMY,
        );
        assert_eq!(days, [vec![86, 87], Vec::from_iter(92..100)]);
    }

    #[test]
    fn they_give_way_until_a_tenth_of_the_disk_is_free() {
        for (free_bytes, expected) in [(200, 5), (180, 3), (100, 0)] {
            let days = kept(
                &[("web", 95..100)],
                &LogPolicy::default(),
                Disk {
                    free_bytes,
                    ..ROOMY
                },
            );
            assert_eq!(days[0].len(), expected, "{free_bytes}");
        }
    }

    #[test]
    fn a_service_has_its_own_age_and_purge() {
        let mut policy = LogPolicy::default();
        for (service, days, purged_until) in [
            ("off", 0, None),
            ("long", 60, None),
            ("purged", 14, Some(day(98))),
        ] {
            let keep = Duration::from_secs(days * 24 * 3600);
            policy
                .services
                .insert(service.to_owned(), ServiceLogPolicy { keep, purged_until });
        }
        let days = kept(
            &[("off", 99..102), ("long", 50..51), ("purged", 97..100)],
            &policy,
            ROOMY,
        );
        assert_eq!(days, [vec![], vec![50], vec![99]]);
    }
}
