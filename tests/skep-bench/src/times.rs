//! Durations of one thing done several times.

use std::time::Instant;

use anyhow::Result;

#[derive(Debug, Default)]
pub struct Times(Vec<f64>);

impl Times {
    /// Does the thing once more.
    pub fn time<T>(&mut self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let begin = Instant::now();
        let done = work()?;
        self.add(begin.elapsed().as_secs_f64() * 1000.0);
        Ok(done)
    }

    /// Adds what was measured otherwise.
    pub fn add(&mut self, milliseconds: f64) {
        self.0.push(milliseconds);
    }

    /// The median of each round's ratio to `base`, and its 95 % confidence interval, as text.
    pub fn ratio_to(&self, base: &Self) -> String {
        let mut ratios: Vec<f64> = self
            .0
            .iter()
            .zip(&base.0)
            .map(|(it, base)| it / base)
            .collect();
        ratios.sort_by(f64::total_cmp);
        let (half, margin) = (ratios.len() / 2, ratios.len().isqrt());
        let at = |rank: usize| {
            ratios
                .get(rank)
                .or(ratios.last())
                .copied()
                .unwrap_or_default()
        };
        format!(
            "{:.3} ({:.3} to {:.3})",
            at(half),
            at(half.saturating_sub(margin)),
            at(half + margin)
        )
    }

    pub fn median(&mut self) -> f64 {
        let mut sorted = self.0.clone();
        sorted.sort_by(f64::total_cmp);
        sorted.get(sorted.len() / 2).copied().unwrap_or_default()
    }
}
