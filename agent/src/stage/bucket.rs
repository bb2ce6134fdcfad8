//! A token bucket that counts lines.

/// Lines a second, and lines at once.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rate {
    pub(super) per_second: f64,
    pub(super) burst: f64,
}

/// Full at first.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Bucket {
    /// Tokens that are missing. More than the burst is a debt.
    used: f64,
    time_ns: i64,
}

impl Bucket {
    /// Takes a token if there is one.
    pub(super) fn try_take(&mut self, rate: Rate, now_ns: i64) -> bool {
        self.refill(rate, now_ns);
        let has_token = self.used + 1.0 <= rate.burst;
        self.used += f64::from(u8::from(has_token));
        has_token
    }

    /// Takes a token in any case. Returns the time at which the debt is paid, if there is one.
    pub(super) fn borrow(&mut self, rate: Rate, now_ns: i64) -> Option<i64> {
        self.refill(rate, now_ns);
        self.used += 1.0;
        let debt = self.used - rate.burst;
        (debt > 0.0).then(|| now_ns.saturating_add((debt / rate.per_second * 1e9) as i64))
    }

    fn refill(&mut self, rate: Rate, now_ns: i64) {
        // Sources read the clock at different moments, so a small step back must not pay twice. A large one is a jump.
        let passed_s = now_ns.saturating_sub(self.time_ns) as f64 / 1e9;
        if !(-10.0..0.0).contains(&passed_s) {
            self.used = (self.used - passed_s.max(0.0) * rate.per_second).max(0.0);
            self.time_ns = now_ns;
        }
    }
}
