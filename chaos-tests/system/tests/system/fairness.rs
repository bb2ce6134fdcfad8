//! No tenant, client or slow node can stop the work of the others.
mod rules;
mod series;
mod slots;
