//! Repeats a call that no leader has taken, so that an election delays a request instead of failing it.

use std::time::Duration;

use skep_async::Backoff;
use skep_store::CommitError;
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use crate::leader_part;

/// How long a request that reaches no leader is repeated. A follower that has seen delays forwards to a former leader for
/// up to 20 s.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(25);

pub(crate) fn retry_pauses() -> Backoff {
    Backoff::polling(Duration::from_millis(100), Duration::from_secs(1))
}

/// Whether the request had no effect, so that it can be repeated.
pub(crate) fn was_not_taken(status: &Status) -> bool {
    // Released leaders send the same code for a write with an unknown outcome, so only the text differs.
    let is = |error: CommitError| status.message().contains(&error.to_string());
    skep_rpc::was_never_sent(status)
        || status.code() == Code::Unavailable
            && (is(CommitError::NotLeader) || is(CommitError::Transferring))
}

/// Calls a feature's service on the leader. `call` sends the message through this node's manager.
///
/// # Errors
/// Those of the call. One whose outcome is unknown is not repeated.
pub async fn call_leader<C, M, R, F>(
    channel: C,
    message: M,
    call: impl Fn(C, M) -> F,
) -> Result<R, Status>
where
    C: Clone,
    M: Clone,
    F: Future<Output = Result<R, Status>>,
{
    let (deadline, mut pauses) = (Instant::now() + RETRY_TIMEOUT, retry_pauses());
    let can_repeat = |status: &Status| {
        was_not_taken(status)
            || status.message() == skep_rpc::NOT_FORWARDED
            || leader_part::is_missing(status)
    };
    loop {
        match call(channel.clone(), message.clone()).await {
            Err(status) if can_repeat(&status) && Instant::now() < deadline => {
                sleep(pauses.next_delay()).await;
            }
            answer => return answer,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::leader_part::LeaderPart;

    #[test]
    fn the_refusals_of_released_leaders_are_recognised() {
        let is_repeated = |text| was_not_taken(&Status::unavailable(text));
        assert!(is_repeated("this manager is not the leader of the swarm"));
        assert!(is_repeated(
            "leadership is being transferred to another manager"
        ));
        assert!(!is_repeated("leadership was lost"));
    }

    /// Whether a call succeeds whose first attempts fail with this error.
    async fn succeeds_after(failures: u32, error: Status) -> bool {
        let attempts = Cell::new(0);
        let call = |(), error: Status| {
            attempts.set(attempts.get() + 1);
            std::future::ready((attempts.get() > failures).then_some(()).ok_or(error))
        };
        call_leader((), error, call).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_is_repeated_for_a_limited_time_and_only_if_it_had_no_effect() {
        for error in [
            Status::unavailable(CommitError::NotLeader.to_string()),
            Status::unavailable(skep_rpc::NOT_FORWARDED),
            LeaderPart::<()>::new("a feature").get().unwrap_err(),
        ] {
            assert!(succeeds_after(5, error.clone()).await, "{error}");
            assert!(!succeeds_after(1000, error).await);
        }
        for error in [
            Status::unavailable(CommitError::LeadershipLost.to_string()),
            Status::unavailable(CommitError::Stopped.to_string()),
            Status::aborted("leadership was lost before the leader answered"),
            Status::invalid_argument("the stack is stopped"),
        ] {
            assert!(!succeeds_after(1, error.clone()).await, "{error}");
        }
    }
}
