//! Counts the attempts of a transfer and computes the delay before the next one.

use std::time::Duration;

use crate::ImageError;

const FIRST_WAIT: Duration = Duration::from_millis(250);
const GROWTH_FACTOR: u32 = 4;
/// The longest delay. If a registry asks for more, its error is reported instead.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// The attempts of one transfer.
#[derive(Debug)]
pub(crate) struct RetryBudget {
    left: usize,
    wait: Duration,
}

impl RetryBudget {
    pub fn new(count: usize) -> Self {
        Self {
            left: count,
            wait: FIRST_WAIT,
        }
    }

    /// Returns the delay before the next attempt, or the error if another attempt would not help.
    pub fn delay_after(&mut self, error: ImageError) -> Result<Duration, ImageError> {
        self.left = self.left.saturating_sub(1);
        let asked = match &error {
            ImageError::Busy { after, .. } => *after,
            ImageError::Unreachable(_) | ImageError::Stream { .. } => None,
            _ => return Err(error),
        };
        let wait = asked.unwrap_or(self.wait);
        if self.left == 0 || wait > MAX_WAIT {
            return Err(error);
        }
        self.wait *= GROWTH_FACTOR;
        Ok(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn busy(after: Option<u64>) -> ImageError {
        ImageError::Busy {
            text: String::new(),
            after: after.map(Duration::from_secs),
        }
    }

    #[test]
    fn waits_grow_and_follow_the_registry() {
        let mut retries = RetryBudget::new(4);
        assert_eq!(retries.delay_after(busy(None)).unwrap(), FIRST_WAIT);
        assert_eq!(
            retries.delay_after(busy(Some(3))).unwrap(),
            Duration::from_secs(3)
        );
        assert_eq!(retries.delay_after(busy(None)).unwrap(), FIRST_WAIT * 16);
        assert!(retries.delay_after(busy(None)).is_err(), "it was the last");
    }

    #[test]
    fn what_stays_as_it_is_is_not_tried_again() {
        let refused = ImageError::Registry("denied".to_owned());
        assert!(RetryBudget::new(9).delay_after(refused).is_err());
        assert!(
            RetryBudget::new(9).delay_after(busy(Some(3600))).is_err(),
            "too long"
        );
    }
}
