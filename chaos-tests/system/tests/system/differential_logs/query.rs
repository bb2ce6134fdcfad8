//! LogQL queries as trees, so that a failing one can be made smaller.
use std::fmt;

/// A log query: a selector and its stages.
#[derive(Clone, Debug)]
pub(crate) struct Log {
    pub(crate) selector: String,
    pub(crate) stages: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) enum Metric {
    Range {
        function: &'static str,
        parameter: Option<&'static str>,
        log: Log,
        /// `| unwrap …` and the filters behind it.
        unwrap: Option<String>,
        range: String,
        offset: &'static str,
        grouping: String,
    },
    Aggregate {
        operator: &'static str,
        parameter: Option<&'static str>,
        grouping: String,
        inner: Box<Metric>,
    },
    Binary {
        operator: String,
        left: Box<Metric>,
        right: Box<Metric>,
    },
    Number(&'static str),
}

#[derive(Clone, Debug)]
pub(crate) enum Query {
    Log(Log),
    Metric(Metric),
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.selector)?;
        self.stages.iter().try_for_each(|stage| write!(f, " {stage}"))
    }
}

impl fmt::Display for Metric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Range { function, parameter, log, unwrap, range, offset, grouping } => {
                let parameter = parameter.map(|p| format!("{p}, ")).unwrap_or_default();
                let unwrap = unwrap.as_ref().map(|u| format!(" {u}")).unwrap_or_default();
                write!(f, "{function}({parameter}{log}{unwrap} [{range}]{offset}){grouping}")
            }
            Self::Aggregate { operator, parameter, grouping, inner } => {
                let parameter = parameter.map(|p| format!("{p}, ")).unwrap_or_default();
                write!(f, "{operator}{grouping} ({parameter}{inner})")
            }
            Self::Binary { operator, left, right } => write!(f, "({left} {operator} {right})"),
            Self::Number(number) => f.write_str(number),
        }
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Log(log) => log.fmt(f),
            Self::Metric(metric) => metric.fmt(f),
        }
    }
}

impl Log {
    fn smaller(&self) -> impl Iterator<Item = Self> + '_ {
        (0..self.stages.len()).map(|without| {
            let mut log = self.clone();
            log.stages.remove(without);
            log
        })
    }
}

impl Metric {
    fn smaller(&self) -> Vec<Self> {
        match self {
            Self::Number(_) => Vec::new(),
            Self::Binary { left, right, .. } => vec![(**left).clone(), (**right).clone()],
            Self::Aggregate { operator, parameter, grouping, inner } => {
                let again = |inner: Self| Self::Aggregate {
                    operator,
                    parameter: *parameter,
                    grouping: grouping.clone(),
                    inner: Box::new(inner),
                };
                let mut out = vec![(**inner).clone()];
                out.extend(inner.smaller().into_iter().map(again));
                out
            }
            Self::Range { function, parameter, log, unwrap, range, offset, grouping } => {
                let again = |log: Log| Self::Range {
                    function,
                    parameter: *parameter,
                    log,
                    unwrap: unwrap.clone(),
                    range: range.clone(),
                    offset,
                    grouping: grouping.clone(),
                };
                log.smaller().map(again).collect()
            }
        }
    }
}

impl Query {
    /// Queries that lack one part of this one.
    pub(crate) fn smaller(&self) -> Vec<Self> {
        match self {
            Self::Log(log) => log.smaller().map(Self::Log).collect(),
            Self::Metric(metric) => metric.smaller().into_iter().map(Self::Metric).collect(),
        }
    }
}
