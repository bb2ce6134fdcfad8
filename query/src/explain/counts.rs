//! Statistics of counts: whether two shares differ, and whether a count has risen. Pure.
use super::steps::{Steps, sum};

/// Lines, or events of a counter, that a finding needs. One request can cause several, so no test fits fewer.
/// From so many traces on, the test of a rise also needs no exact form.
pub(super) const COUNT_MIN: f64 = 10.0;
/// Chance that any interval of one comparison is wrong.
const CONTRAST_RISK: f64 = 0.05;
/// Chance that one kind of count seems to rise in quiet data. An answer has up to ten kinds.
const RISE_RISK: f64 = 0.005;
/// A baseline with this dispersion may hold an incident, too.
const DISPERSION_OF_BURSTS: f64 = 3.0;
/// Such a baseline needs this share of calm steps, and the range must exceed them by this factor.
const CALM_SHARE_MIN: f64 = 0.3;
const CALM_FACTOR: f64 = 5.0;

/// `part` of `whole` rows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Share {
    pub(super) part: f64,
    pub(super) whole: f64,
}

impl Share {
    pub(super) fn value(self) -> f64 {
        if self.whole > 0.0 { (self.part / self.whole).clamp(0.0, 1.0) } else { 0.0 }
    }

    /// One end of Wilson's interval: the lower one for a negative `z`.
    fn end(self, z: f64) -> f64 {
        let (p, n) = (self.value(), self.whole.max(1.0));
        (p + z * z / (2.0 * n) + z * (p * (1.0 - p) / n + z * z / (4.0 * n * n)).sqrt()) / (1.0 + z * z / n)
    }

    /// The rows that are not in the part.
    pub(super) fn rest(self) -> Self {
        Self { part: (self.whole - self.part).max(0.0), ..self }
    }

    /// The chance of so large a part, if both shares were equal: Fisher's exact test, one-sided.
    pub(super) fn chance_over(self, other: Self) -> f64 {
        let (own, others) = (self.whole, other.whole);
        let (first, parts) = (self.part.min(own), self.part.min(own) + other.part.min(others));
        if self.value() <= other.value() {
            return 1.0;
        }
        let mut term =
            (ln_choose(own, first) + ln_choose(others, parts - first) - ln_choose(own + others, parts)).exp();
        let (mut chance, mut part) = (0.0, first);
        while term > chance * 1e-9 {
            chance += term;
            term *= (own - part) * (parts - part) / ((part + 1.0) * (others - parts + part + 1.0));
            part += 1.0;
        }
        chance.min(1.0)
    }

    /// The lower end of Newcombe's interval for `self - other`, as one of so many tests.
    pub(super) fn lead_over(self, other: Self, tests: usize) -> f64 {
        let z = quantile(CONTRAST_RISK, tests);
        self.value() - other.value() - (self.value() - self.end(-z)).hypot(other.end(z) - other.value())
    }
}

fn ln_choose(all: f64, chosen: f64) -> f64 {
    // Stirling's series, which is good to three digits from 1 on.
    let ln_factorial =
        |n: f64| if n < 1.0 { 0.0 } else { n * n.ln() - n + (std::f64::consts::TAU * n).ln() / 2.0 + 1.0 / (12.0 * n) };
    ln_factorial(all) - ln_factorial(chosen) - ln_factorial(all - chosen)
}

/// The value that a standard normal variable exceeds with a chance of `risk / tests` (Hastings' approximation).
fn quantile(risk: f64, tests: usize) -> f64 {
    let t = (-2.0 * (risk / tests.max(1) as f64).ln()).sqrt();
    t - (2.30753 + 0.27061 * t) / (1.0 + 0.99229 * t + 0.04481 * t * t)
}

/// A count above what the baseline leads to expect.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rise {
    pub(super) excess: f64,
    /// Distance from the expected count, in standard deviations.
    pub(super) z: f64,
    /// The share of the count that is in excess, at the lower end of its interval.
    pub(super) strength: f64,
    /// Whether the baseline has much of it, too, or had it and then calmed down.
    pub(super) recurs: bool,
}

/// Whether so many traces can be told from chance, if the baseline has `before` of them.
pub(super) fn is_enough(now: f64, before: f64, exposure: &Steps, tests: usize) -> bool {
    let share = |part: f64, all: &[f64]| Share { part, whole: sum(all).max(part) };
    now >= COUNT_MIN
        || share(now, &exposure.now).chance_over(share(before, &exposure.before)) < RISE_RISK / tests as f64
}

/// Tests a [`rise`] of lines, or of the events of a counter.
pub(super) fn rise_of_events(hits: &Steps, exposure: &Steps, factor: f64, tests: usize) -> Option<Rise> {
    if sum(&hits.now) < COUNT_MIN { None } else { rise(hits, exposure, factor, tests) }
}

/// Whether a count is less than half of that in every equally long part of the baseline.
pub(super) fn has_fallen(counts: &Steps) -> bool {
    let (now, lowest) = (sum(&counts.now), counts.before.windows(counts.now.len()).map(sum).reduce(f64::min));
    lowest.is_some_and(|lowest| 2.0 * now < lowest && surprise(now, lowest, 1.0) < -quantile(RISE_RISK, 1))
}

/// Tests whether `hits` per `exposure` exceed the baseline's by `factor`, and by more than its own ups and downs.
pub(super) fn rise(hits: &Steps, exposure: &Steps, factor: f64, tests: usize) -> Option<Rise> {
    let now = Rate { hits: sum(&hits.now), exposure: sum(&exposure.now) };
    if now.exposure <= 0.0 || !is_enough(now.hits, sum(&hits.before), exposure, tests) {
        return None;
    }
    let steps = hits.before.iter().zip(&exposure.before).map(|(&hits, &exposure)| Rate { hits, exposure });
    let steps: Vec<Rate> = steps.filter(|step| step.exposure > 0.0 && step.hits.is_finite()).collect();
    let test = Test { now, stretch: hits.now.len(), z: quantile(RISE_RISK, tests) };
    test.against(&steps, factor).or_else(|| test.against_calm(&steps))
}

/// Distance of `now` from its expected count, in standard deviations. The baseline is `ratio` times as large.
pub(super) fn surprise(now: f64, before: f64, ratio: f64) -> f64 {
    let expected = (now + before) / (1.0 + ratio);
    let term = |count: f64, expected: f64| if count > 0.0 { count * (count / expected).ln() } else { 0.0 };
    (2.0 * (term(now, expected) + term(before, expected * ratio))).max(0.0).sqrt().copysign(now - expected)
}

/// Whether a tenth of `now` may be in excess. Otherwise, no value of these rows is likely to stand out.
pub(super) fn may_have_risen(now: f64, before: f64, ratio: f64) -> bool {
    ratio <= 0.0 || surprise(0.9 * now, before, ratio) > -1.0
}

#[derive(Clone, Copy)]
struct Rate {
    hits: f64,
    exposure: f64,
}

impl Rate {
    fn of(steps: &[Self]) -> Self {
        Self { hits: steps.iter().map(|step| step.hits).sum(), exposure: steps.iter().map(|step| step.exposure).sum() }
    }

    fn value(self) -> f64 {
        self.hits / self.exposure
    }
}

/// The factor by which the steps vary more than independent events would. Its own chance variation is taken off.
fn dispersion(steps: &[Rate]) -> f64 {
    let (rate, count) = (Rate::of(steps).value(), steps.len() as f64);
    let squares = steps.iter().map(|step| (step.hits - rate * step.exposure).powi(2) / (rate * step.exposure));
    if rate > 0.0 { (squares.sum::<f64>() / count - (2.0 / count).sqrt()).max(1.0) } else { 1.0 }
}

struct Test {
    now: Rate,
    /// Steps of the explained range.
    stretch: usize,
    z: f64,
}

impl Test {
    fn against(&self, steps: &[Rate], factor: f64) -> Option<Rise> {
        let (now, before) = (self.now, Rate::of(steps));
        if steps.is_empty() || now.value() < factor * before.value() {
            return None;
        }
        let z = surprise(now.hits, before.hits, before.exposure / now.exposure) / dispersion(steps).sqrt();
        let is_like_now =
            |stretch: Rate| stretch.hits >= COUNT_MIN / 2.0 && factor.sqrt() * stretch.value() >= now.value();
        if z < self.z || steps.windows(self.stretch).map(Rate::of).any(is_like_now) {
            return None;
        }
        let excess = now.hits - before.value() * now.exposure;
        Some(Rise { excess, z, strength: excess / now.hits * (1.0 - self.z / z), recurs: false })
    }

    /// Leaves out the steps of the baseline that look like the range, because an incident may begin before it, or repeat.
    fn against_calm(&self, steps: &[Rate]) -> Option<Rise> {
        // Short steps are joined until each would have a few hits.
        let joined = (COUNT_MIN / 2.0 * self.stretch as f64 / self.now.hits).ceil() as usize;
        let steps = &steps.chunks(joined.max(1)).map(Rate::of).collect::<Vec<_>>();
        let test = Self { stretch: self.stretch.div_ceil(joined.max(1)), ..*self };
        let is_hot = |step: &Rate| step.hits >= 3.0 && step.value() >= self.now.value() / 3.0;
        let calm: Vec<Rate> = steps.iter().copied().filter(|step| !is_hot(step)).collect();
        if (calm.len() as f64) < CALM_SHARE_MIN * steps.len() as f64 || dispersion(steps) < DISPERSION_OF_BURSTS {
            return None;
        }
        let (hot, since_first) = (steps.len() - calm.len(), steps.len() - steps.iter().position(is_hot)?);
        let has_just_begun = 3 * hot >= 2 * since_first && self.now.value() >= 2.5 * Rate::of(steps).value();
        Some(Rise { recurs: !has_just_begun, ..test.against(&calm, CALM_FACTOR)? })
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn rise_of(mut hits: impl FnMut(usize) -> f64) -> Option<Rise> {
        let hits = Steps { before: (0..60).map(&mut hits).collect(), now: (60..70).map(&mut hits).collect() };
        rise(&hits, &hits.zip(&hits, |_, _| 100.0), 1.3, 1)
    }

    #[test]
    fn the_interval_is_that_of_newcombes_paper_and_widens_with_the_tests() {
        let (own, other) = (Share { part: 56.0, whole: 70.0 }, Share { part: 48.0, whole: 80.0 });
        assert!((own.lead_over(other, 2) - 0.0524).abs() < 0.001);
        assert!(own.lead_over(other, 100) < 0.0);
    }

    #[test]
    fn chance_seldom_makes_a_rise() {
        let mut rng = StdRng::seed_from_u64(1);
        let mut quiet = || rise_of(|_| (0..100).filter(|_| rng.random_bool(0.02)).count() as f64);
        assert!((0..400).filter(|_| quiet().is_some()).count() <= 4);
    }

    #[test]
    fn an_incident_may_begin_in_the_baseline_or_repeat() {
        let recurs =
            |is_on: fn(usize) -> bool| rise_of(|at| if is_on(at) { 20.0 } else { 0.0 }).map(|rise| rise.recurs);
        assert_eq!([recurs(|at| at >= 60), recurs(|at| at >= 40)], [Some(false); 2]);
        assert_eq!([recurs(|at| at % 7 < 2), recurs(|_| true)], [Some(true), None]);
    }

    #[test]
    fn a_few_traces_count_if_chance_cannot_explain_them() {
        assert!(rise_of(|at| f64::from(at > 65)).is_some() && rise_of(|at| f64::from(at > 67)).is_none());
        assert!(rise_of(|at| f64::from(at > 65 || at % 10 == 0)).is_none());
    }

    #[test]
    fn the_exact_test_has_the_chances_of_the_tea_tasting() {
        let chance =
            |right: f64| Share { part: right, whole: 4.0 }.chance_over(Share { part: 4.0 - right, whole: 4.0 });
        assert!((chance(4.0) * 70.0 - 1.0).abs() < 0.02 && (chance(3.0) * 70.0 / 17.0 - 1.0).abs() < 0.02);
        assert_eq!(chance(2.0), 1.0);
        assert!(Share { part: 5e5, whole: 1e6 }.chance_over(Share { part: 4e5, whole: 1e6 }) < 1e-12);
    }

    #[test]
    fn a_count_has_fallen_only_below_all_of_its_baseline() {
        let falls = |before: fn(usize) -> f64, now| has_fallen(&Steps { before: (0..60).map(before).collect(), now });
        assert!(falls(|_| 20.0, vec![2.0; 10]) && !falls(|_| 20.0, vec![15.0; 10]));
        assert!(!falls(|at| if at < 10 { 0.0 } else { 20.0 }, vec![0.0; 10]) && !falls(|_| 0.2, vec![0.0; 10]));
    }
}
