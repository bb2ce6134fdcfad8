//! The page of a node exporter, with values that change from scrape to scrape.
//!
//! `node_exporter.txt` is a page of node exporter 1.5. A value that changed between recorded scrapes has a third word:
//! `+STEP` rises by up to that step, and `~SPAN` varies within that span. Both keep the decimals of that word.
use std::fmt::Write;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Samples of a page.
pub(super) const SAMPLES: u64 = 507;
/// Series that counts the pages of a target, from 1.
pub(super) const COUNTER: &str = r#"promhttp_metric_handler_requests_total{code="200"}"#;
const TEMPLATE: &str = include_str!("node_exporter.txt");

/// A piece of the page.
#[derive(Clone, Copy)]
enum Piece {
    Text(&'static str),
    Counter,
    /// The numbers count units of the last decimal, and `scale` of them make 1.
    Rising {
        now: u64,
        step: u64,
        scale: f64,
    },
    Varying {
        low: u64,
        span: u64,
        scale: f64,
    },
}

/// The page of one target.
pub(super) struct Page {
    pieces: Vec<Piece>,
    rng: StdRng,
    count: u64,
}

impl Page {
    pub(super) fn new() -> Self {
        let mut pieces = Vec::new();
        let (mut taken, mut line_start) = (0, 0);
        for line in TEMPLATE.lines() {
            if let Some((series, value)) = changing(line) {
                pieces.extend([Piece::Text(&TEMPLATE[taken..=line_start + series.len()]), value]);
                taken = line_start + line.len();
            }
            line_start += line.len() + 1;
        }
        pieces.push(Piece::Text(&TEMPLATE[taken..]));
        Self { pieces, rng: StdRng::seed_from_u64(0), count: 0 }
    }

    /// A copy with other values.
    pub(super) fn with_seed(&self, seed: u64) -> Self {
        Self { pieces: self.pieces.clone(), rng: StdRng::seed_from_u64(seed), count: self.count }
    }

    /// Returns the next page and its value of [`COUNTER`].
    pub(super) fn render(&mut self) -> (String, u64) {
        self.count += 1;
        let mut text = String::with_capacity(TEMPLATE.len());
        for piece in &mut self.pieces {
            let value = match piece {
                Piece::Text(piece) => {
                    text.push_str(piece);
                    continue;
                }
                Piece::Counter => self.count as f64,
                Piece::Rising { now, step, scale } => {
                    *now += self.rng.random_range(0..=*step);
                    *now as f64 / *scale
                }
                Piece::Varying { low, span, scale } => (*low + self.rng.random_range(0..=*span)) as f64 / *scale,
            };
            write!(text, "{value}").expect("writing to a string does not fail");
        }
        (text, self.count)
    }
}

/// The series and the value of a line whose value changes.
fn changing(line: &str) -> Option<(&str, Piece)> {
    let (before, last) = line.rsplit_once(' ').filter(|_| !line.starts_with('#'))?;
    if before == COUNTER {
        return Some((before, Piece::Counter));
    }
    let (series, first) = before.rsplit_once(' ')?;
    let units = |number: &str| number.replace('.', "").parse::<u64>().ok();
    let scale = last.split_once('.').map_or(1.0, |(_, decimals)| 10f64.powi(decimals.len() as i32));
    let piece = match last.split_at_checked(1)? {
        ("+", step) => Piece::Rising { now: units(first)?, step: units(step)?, scale },
        ("~", span) => Piece::Varying { low: units(first)?, span: units(span)?, scale },
        _ => return None,
    };
    Some((series, piece))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(page: &str) -> Vec<(String, f64)> {
        let lines = page.lines().filter(|line| !line.starts_with('#')).map(|line| line.rsplit_once(' ').unwrap());
        lines.map(|(series, value)| (series.to_owned(), value.parse().unwrap())).collect()
    }

    #[test]
    fn the_series_stay_and_their_values_change() {
        let mut page = Page::new().with_seed(1);
        let (first, second) = (samples(&page.render().0), samples(&page.render().0));
        assert_eq!((first.len() as u64, second.len() as u64), (SAMPLES, SAMPLES));
        assert!(second.contains(&(COUNTER.to_owned(), 2.0)));
        for ((series, before), (again, value)) in first.iter().zip(&second) {
            assert_eq!(series, again);
            assert!(series.ends_with('}') || !series.contains(' '), "{series}");
            assert!(!series.starts_with("node_cpu_seconds_total") || value >= before, "{series}");
        }
        assert!(first.iter().zip(&second).filter(|(before, after)| before != after).count() > 100);
    }
}
