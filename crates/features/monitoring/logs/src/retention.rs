//! Decides which segments a node no longer keeps. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use skep_files::reserve::Space;
use skep_objects::kept_logs::{DiskLimit, LogPolicy};

use crate::gaps::Gaps;
use crate::segment::Segment;

/// Each service keeps so much of its newest logs however full the disk is. They are wanted most in just that incident.
pub(crate) const FLOOR_BYTES: u64 = 1 << 20;

/// Why a segment is no longer kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Its age, a purge, or the limit of the size.
    Policy,
    /// Less than the disk's reserve is free.
    Space,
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

    pub fn newest_line(&self) -> Option<SystemTime> {
        let segments = self.0.values().flat_map(|logs| &logs.segments);
        segments.map(|segment| segment.last).max()
    }

    /// Takes out what is too old or purged, and then the oldest segments of the largest service until the rest fits the
    /// limit, and leaves the disk its reserve.
    pub fn expire(
        &mut self,
        policy: &LogPolicy,
        disk: Space,
        clock: &Gaps,
    ) -> Vec<(String, Segment, Cause)> {
        let mut expired = Vec::new();
        let before: u64 = self.0.values().map(|logs| logs.bytes).sum();
        for (service, logs) in &mut self.0 {
            let own = policy.of(service);
            let oldest = clock.time_at_age(own.keep);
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
                expired.push((service.clone(), segment, Cause::Policy));
            }
        }
        let allowed = match policy.max_disk {
            DiskLimit::Percent(percent) => disk.total_bytes / 100 * u64::from(percent),
            DiskLimit::Bytes(bytes) => bytes,
        };
        let room = (before + disk.free_bytes).saturating_sub(disk.reserve_bytes());
        for (limit, floor, cause) in [
            (allowed, 0, Cause::Policy),
            (room, FLOOR_BYTES, Cause::Space),
        ] {
            let mut total: u64 = self.0.values().map(|logs| logs.bytes).sum();
            while total > limit
                && let Some((service, segment)) = self.take_from_largest(floor)
            {
                total -= segment.bytes;
                expired.push((service, segment, cause));
            }
        }
        self.0.retain(|_, logs| !logs.segments.is_empty());
        expired
    }

    /// Takes out the oldest segment of the largest service that still has `floor` bytes without it.
    fn take_from_largest(&mut self, floor: u64) -> Option<(String, Segment)> {
        let can_give = |logs: &ServiceLogs| {
            let oldest = logs.segments.first();
            oldest.is_some_and(|oldest| logs.bytes - oldest.bytes >= floor)
        };
        let givers = self.0.iter_mut().filter(|(_, logs)| can_give(logs));
        let (service, logs) = givers.max_by_key(|(_, logs)| logs.bytes)?;
        let segment = logs.segments.pop_first()?;
        logs.bytes -= segment.bytes;
        Some((service.clone(), segment))
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use skep_objects::kept_logs::ServiceLogPolicy;

    use super::*;

    const SEGMENT_BYTES: u64 = FLOOR_BYTES / 2;
    const ROOMY: Space = Space {
        total_bytes: 201 * SEGMENT_BYTES,
        free_bytes: 100 * SEGMENT_BYTES,
    };

    fn day(number: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(number * 24 * 3600)
    }

    /// Each segment has the lines of one day. Returns the days that stay on day 100.
    fn kept(
        services: &[(&str, std::ops::Range<u64>)],
        policy: &LogPolicy,
        disk: Space,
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
                        bytes: SEGMENT_BYTES,
                    },
                );
            }
        }
        index.expire(policy, disk, &Gaps::new(day(100)));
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
    fn they_give_way_to_the_reserve_but_each_service_keeps_its_floor() {
        let reserve = ROOMY.reserve_bytes();
        for (free_bytes, first_day) in [(reserve, 95), (reserve - 1, 96), (0, 98)] {
            let days = kept(
                &[("quiet", 90..91), ("web", 95..100)],
                &LogPolicy::default(),
                Space {
                    free_bytes,
                    ..ROOMY
                },
            );
            assert_eq!(days, [vec![90], Vec::from_iter(first_day..100)]);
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
