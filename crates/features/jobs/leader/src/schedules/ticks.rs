//! Turns the passing of time into waiting and skipped runs. Pure.

use skep_objects::jobs::{Run, RunResult, Trigger};

use crate::records::ScheduleState;
use crate::settings::{Overlap, Schedule};

/// As in cron: a clock that goes back further was wrong, and its ticks do not count. A smaller step repeats no tick.
const CLOCK_CORRECTION_SECONDS: i64 = 3 * 60 * 60;

/// Computes the next tick again if the schedule has changed, or the clock was corrected.
pub fn follow_definition(state: &mut ScheduleState, schedule: &Schedule, now: i64) {
    let definition = format!("{} {}", schedule.ticks.zone_name(), schedule.text);
    if schedule.is_paused {
        // The definition differs afterwards, so no tick is made up.
        (state.definition, state.next) = ("paused".to_owned(), None);
        state.waiting.take_if(|it| it.trigger == Trigger::Schedule);
    } else if state.definition != definition || now < state.computed_at - CLOCK_CORRECTION_SECONDS {
        state.definition = definition;
        (state.next, state.computed_at) = (schedule.ticks.next_after(now, now), now);
    }
}

/// All ticks that have passed give one run.
pub fn enqueue_due(state: &mut ScheduleState, schedule: &Schedule, is_busy: bool, now: i64) {
    if let Some(due) = state.next.filter(|due| *due <= now) {
        (state.next, state.computed_at) = (schedule.ticks.next_after(now, due), now);
        enqueue(
            state,
            Run::new(Trigger::Schedule, due),
            schedule.overlap,
            is_busy,
            now,
        );
    }
}

/// At most one run waits.
pub fn enqueue(state: &mut ScheduleState, run: Run, overlap: Overlap, is_busy: bool, now: i64) {
    let reason = match &state.waiting {
        Some(_) => "another run is waiting",
        None if is_busy && overlap == Overlap::Skip => "the previous run has not ended",
        None => {
            state.waiting = Some(run);
            return;
        }
    };
    state
        .history
        .add(run.finish(RunResult::Skipped, reason, now));
}

#[cfg(test)]
mod tests {
    use skep_schedule::ZonedSchedule;

    use super::*;

    /// The ticks that run, if leaders look at a schedule of every minute at these times.
    fn runs(times: impl IntoIterator<Item = i64>) -> Vec<i64> {
        let text = "* * * * *".to_owned();
        let schedule = Schedule {
            ticks: ZonedSchedule::parse(&text, "").unwrap(),
            text,
            overlap: Overlap::Skip,
            is_job: true,
            is_paused: false,
            timeout_seconds: None,
        };
        let mut state = ScheduleState::default();
        let look = |now| {
            follow_definition(&mut state, &schedule, now);
            enqueue_due(&mut state, &schedule, false, now);
            Some(state.waiting.take()?.due)
        };
        times.into_iter().filter_map(look).collect()
    }

    #[test]
    fn missed_ticks_are_made_up_once() {
        assert_eq!(runs([1, 60, 610, 611, 660]), [60, 120, 660]);
    }

    #[test]
    fn a_schedule_resumes_after_a_clock_was_a_day_ahead() {
        assert_eq!(runs([1, 86_410, 70, 120]), [60, 120]);
    }

    #[test]
    fn leaders_whose_clocks_differ_run_each_tick_once() {
        for seed in 1..50 {
            let times = (0..3610)
                .step_by(5)
                .map(|time: i64| time + (time * time + time * seed * 7919) % 47);
            assert_eq!(
                runs(times),
                (1..=60).map(|minute| minute * 60).collect::<Vec<_>>(),
                "{seed}"
            );
        }
    }
}
