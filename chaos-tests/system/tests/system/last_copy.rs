//! Events that reach all nodes at once leave the last copy of the data in place (P10).
mod founder;
mod metadata;
mod old_releases;
mod site;
