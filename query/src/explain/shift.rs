//! Statistics of series: whether the level in the explained range differs from the baseline's. Pure.
use super::steps::{Steps, mean, present};

const CHANGE_MIN: f64 = 0.1;
/// Steps of the baseline that give a spread.
const BASELINE_STEPS_MIN: usize = 8;

/// Thresholds of a shift.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bar {
    spreads: f64,
    /// Share of the range's steps that must be far from the baseline by themselves.
    steps: f64,
}

/// For one series among thousands.
pub(super) const STRICT: Bar = Bar { spreads: 5.0, steps: 0.3 };
/// For the series that the user asks about. A short spike counts.
pub(super) const LENIENT: Bar = Bar { spreads: 3.0, steps: 0.1 };

pub(super) const SHORT_BASELINE: &str = "the baseline has too few samples; choose a shorter range, or another baseline";

pub(super) fn has_baseline(steps: &Steps) -> bool {
    present(&steps.before).count() >= BASELINE_STEPS_MIN
}

/// Whether two levels differ enough to matter.
pub(super) fn has_changed(before: f64, now: f64) -> bool {
    before.is_finite() && now.is_finite() && (now - before).abs() > CHANGE_MIN * before.abs()
}

/// Returns the strength of the shift, from 0 to 1.
pub(super) fn shift(steps: &Steps, bar: Bar) -> Option<f64> {
    let (usual, now) = (mean(&steps.before), mean(&steps.now));
    if !has_changed(usual, now) {
        return None;
    }
    let before: Vec<f64> = present(&steps.before).collect();
    let stretch = steps.now.len();
    if before.windows(stretch).any(|past| (now - mean(past)) * (now - usual) <= 0.0) {
        return None;
    }
    // The change may have begun shortly before the range.
    let spreads = [0, stretch].into_iter().find_map(|gap| spreads(&before, gap, &steps.now, bar))?;
    Some(1.0 - (bar.spreads / spreads).sqrt().min(1.0))
}

/// The shift in units of the spread of the baseline without its last `gap` steps.
fn spreads(before: &[f64], gap: usize, now: &[f64], bar: Bar) -> Option<f64> {
    let before = &before[..before.len().checked_sub(gap).filter(|left| *left >= BASELINE_STEPS_MIN)?];
    let (usual, level, count) = (mean(before), mean(now), before.len() as f64);
    let (sign, change) = ((level - usual).signum(), (level - usual).abs());
    let spread = (before.iter().map(|value| (value - usual).powi(2)).sum::<f64>() / count).sqrt();
    let far = present(now).filter(|value| sign * (value - usual) > bar.spreads * spread).count();
    // A series that drifts has small steps within a wide spread. It must move further than such steps would take it.
    let pace = (before.windows(2).map(|pair| (pair[1] - pair[0]).powi(2)).sum::<f64>() / count).sqrt();
    let drift = pace * (gap as f64 + now.len() as f64 / 2.0).sqrt();
    let trend = (before[before.len() - 1] - before[0]) / count * (gap as f64 + now.len() as f64 / 2.0);
    let drifts = pace < spread && sign * (level - before[before.len() - 1] - trend) < bar.spreads * drift;
    let is_clear = change > bar.spreads * spread && far as f64 >= bar.steps * now.len() as f64 && !drifts;
    // The floor ranks the changes of constant series by their size.
    is_clear.then(|| change / spread.max(0.01 * usual.abs().max(level.abs())))
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn shifts(mut value: impl FnMut(i32) -> f64) -> bool {
        shift(&Steps { before: (-60..0).map(&mut value).collect(), now: (0..10).map(&mut value).collect() }, STRICT)
            .is_some()
    }

    #[test]
    fn steps_and_new_ramps_count() {
        assert!(shifts(|at| f64::from(at < 0)));
        assert!(shifts(|at| f64::from(200 + at % 3 + 20 * at.max(0))));
        assert!(shifts(|at| f64::from(200 + at % 3 + 100 * i32::from(at > -6))));
    }

    #[test]
    fn small_changes_spikes_saw_teeth_and_drifts_do_not() {
        assert!(!shifts(|at| if at < 0 { 100.0 } else { 109.0 }));
        assert!(!shifts(|at| if at == 4 { 900.0 } else { 1.0 }));
        assert!(
            !shifts(|at| f64::from(at + 60)) && !shifts(|at| f64::from(at.rem_euclid(25))) && !shifts(|_| f64::NAN)
        );
        let mut rng = StdRng::seed_from_u64(1);
        for _ in 0..1000 {
            let mut level = 0.0;
            assert!(!shifts(|_| {
                level += rng.random_range(-1.0..1.0);
                level
            }));
        }
    }
}
