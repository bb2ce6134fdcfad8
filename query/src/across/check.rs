//! Finds the mistakes in a query's filters without running it, for rules.
use super::{distinct, in_filter, nested};
use crate::error::{Error, Result};
use crate::fragment::Language;
use crate::fragment::filter::{Filter, may_have_filter};
use crate::promql::ast::ValueType;
use crate::{logql, promql, traceql};

/// Fails if a filter has a wrong operator, key or inner query, or if there are too many.
pub(crate) fn check(language: Language, query: &str) -> Result<()> {
    if !may_have_filter(query) {
        return Ok(());
    }
    let filters = distinct(filters_of(language, query)?)?;
    filters.iter().try_for_each(|filter| check_inner(filter).map_err(|error| in_filter(error, filter)))
}

fn filters_of(language: Language, query: &str) -> Result<Vec<Filter>> {
    match language {
        Language::PromQl => Filter::of_selector(&promql::selectors(query)?.concat()),
        Language::LogQl => logql::parse(query)?.filters(),
        Language::TraceQl => traceql::filters::of_text(query),
    }
}

fn check_inner(filter: &Filter) -> Result<()> {
    if let Some(inner) = filters_of(filter.language, &filter.query)?.first() {
        return Err(nested(inner));
    }
    match filter.language {
        Language::PromQl => {
            let found = promql::parser::parse(&filter.query)?.value_type();
            if !matches!(found, ValueType::Scalar | ValueType::Vector) {
                let message = format!("it gives a {found}; write an instant vector, such as last_over_time(up[5m])");
                return Err(Error::Parse { message });
            }
            filter.label(&filter.inner).map(drop)
        }
        Language::LogQl => {
            logql::parse(&filter.query)?.check_pipelines()?;
            filter.line_labels(&filter.inner).map(drop)
        }
        Language::TraceQl => traceql::filters::check_inner(filter),
    }
}
