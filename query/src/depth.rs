//! The stack that trees from users' texts need, and the chains that overflow the stack of earlier releases.
//!
//! Each parser bounds its own nesting. Up to 0.3.0, each operator of a LogQL chain made the tree one level deeper.
use crate::fragment::Language;
use crate::go::template;
use crate::logql::ast::{Expr, LabelFilter, LogExpr, Stage};
use crate::rules::group::{self, Group, Kind};
use crate::{logql, usage};

/// Stack of each thread that runs users' queries or templates. The deepest trees fit, also in a debug build.
pub const STACK_BYTES: usize = 8 << 20;

/// Longest chain of binary operators that is safe on a node of 0.3.0. It aborts from about 2,150 on, and earlier if the
/// innermost operand has a deep template.
pub const OLD_OPERATORS_MAX: usize = 1_800;
/// Longest safe chain of label filters. The node aborts from about 3,150 on. Drop rules and keep rules are too short for that.
pub const OLD_FILTERS_MAX: usize = 2_700;
/// The template around a query takes as much stack as this many operators.
const TEMPLATE_OPERATORS: usize = 300;

/// Refusal of a text that nodes of an earlier release would have to parse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the LogQL query chains {count} operators, which can crash a node of release 0.3.0 or earlier; shorten the chain, \
     or upgrade all nodes and run `trine admin upgrade finalize`"
)]
pub struct LongChain {
    count: usize,
}

/// Checks a query and its inner queries for nodes below feature level 4. Other checks refuse a text that does not parse.
pub fn check_query(language: Language, query: &str) -> Result<(), LongChain> {
    if language == Language::LogQl {
        check_logql(query, OLD_OPERATORS_MAX)?;
    }
    check_inner(language, query, OLD_OPERATORS_MAX)
}

/// Checks the queries of a group like [`check_query`], with the constant ones in its templates.
pub fn check_group(language: group::Language, group: &Group) -> Result<(), LongChain> {
    let mut templates: Vec<_> = group.labels.values().collect();
    for rule in &group.rules {
        check_query(if language == group::Language::LogQl { Language::LogQl } else { Language::PromQl }, &rule.expr)?;
        if let Kind::Alert(alert) = &rule.kind {
            templates.extend(rule.labels.values().chain(alert.annotations.values()));
        }
    }
    let mut texts = templates.into_iter().flat_map(|text| template::constant_texts(text));
    texts.try_for_each(|text| check_inner(Language::PromQl, &text, OLD_OPERATORS_MAX - TEMPLATE_OPERATORS))
}

fn check_inner(language: Language, query: &str, operators_max: usize) -> Result<(), LongChain> {
    let mut inner = usage::filters(language, query).into_iter().filter(|filter| filter.language == Language::LogQl);
    inner.try_for_each(|filter| check_logql(&filter.query, operators_max))
}

fn check_logql(query: &str, operators_max: usize) -> Result<(), LongChain> {
    let (operators, filters) = match logql::parser::parse_unchecked(query) {
        Ok(Expr::Log(log)) => (0, depth_of_filters(&log, &[])),
        Ok(Expr::Metric(metric)) => {
            let filters = metric
                .ranges()
                .into_iter()
                .map(|range| depth_of_filters(&range.log, range.unwrap.as_ref().map_or(&[], |unwrap| &unwrap.filters)));
            (metric.depth_in_pairs(), filters.max().unwrap_or(0))
        }
        Err(_) => return Ok(()),
    };
    let weight = operators + (filters * OLD_OPERATORS_MAX).div_ceil(OLD_FILTERS_MAX);
    if weight > operators_max { Err(LongChain { count: operators + filters }) } else { Ok(()) }
}

fn depth_of_filters(log: &LogExpr, more: &[LabelFilter]) -> usize {
    let own =
        log.stages.iter().filter_map(|stage| if let Stage::LabelFilter(filter) = stage { Some(filter) } else { None });
    own.chain(more).map(LabelFilter::depth_in_pairs).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_counts_wherever_it_stands() {
        for (language, query, link) in [
            (Language::LogQl, r#"{a="b"} | n>1…"#, " or n>1"),
            (Language::LogQl, r#"{a="b"} | (n>1…)"#, ", n>1"),
            (Language::LogQl, r#"rate({a="b"} | unwrap n | n>1… [1m])"#, " n>1"),
            (Language::LogQl, "vector(1)…", "+1"),
            (Language::LogQl, r#"{a="b"} | __logql__=`on(a) vector(1)…`"#, "+1"),
            (Language::PromQl, r#"up{__logql__=`on(a) {a="b"} | n>1…`}"#, " or n>1"),
            (Language::TraceQl, r#"{ .__logql__ = `{a="b"} | n>1…` }"#, " or n>1"),
        ] {
            let max = if link == "+1" { OLD_OPERATORS_MAX } else { OLD_FILTERS_MAX };
            let check = |count| check_query(language, &query.replace('…', &link.repeat(count)));
            assert_eq!(check(max), Ok(()), "{query}");
            assert_eq!(check(max + 1), Err(LongChain { count: max + 1 }), "{query}");
        }
    }

    #[test]
    fn chains_within_chains_add_up() {
        let (filters, sums) = (" or n>1".repeat(1000), "+1".repeat(1000));
        let query = format!(r#"sum(rate({{a="b"}} | n>1{filters} [1m]){sums}){sums}"#);
        assert_eq!(check_query(Language::LogQl, &query), Err(LongChain { count: 3001 }));
    }
}
