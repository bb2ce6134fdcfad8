//! No tenant, client or slow node can stop the work of the others.
mod series;
mod slots;
