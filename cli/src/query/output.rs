//! Flags that choose the form of a query's answer.
use clap::{Args, ValueEnum};

#[derive(Debug, Args)]
pub(crate) struct Output {
    /// Output format [default: a plot for series over a range at a terminal, otherwise a table].
    #[arg(long, value_enum)]
    format: Option<QueryFormat>,
    /// Print the answer as JSON.
    #[arg(long, conflicts_with = "format")]
    json: bool,
    /// In CSV, put no `'` before text that a spreadsheet would run as a formula.
    #[arg(long)]
    pub(super) raw: bool,
}

impl Output {
    pub(super) fn format(&self) -> Option<QueryFormat> {
        if self.json { Some(QueryFormat::Json) } else { self.format }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum QueryFormat {
    Table,
    Plot,
    #[value(hide = true)]
    Json,
    Csv,
}
