//! No tenant, client or slow node can stop the work of the others.
mod large_trace;
mod routes;
mod rules;
mod series;
mod slots;
