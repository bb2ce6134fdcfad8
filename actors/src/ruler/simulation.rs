//! One group of rules on a cluster of three nodes, in virtual time.
//!
//! The code that evaluates a group is the product's. `world` plays the nodes around it. `faults` breaks them as a seed decides
//! while the data stay whole, and `outages` stops the scrapes, too. `loads` lets other tenants take the shared pools.
mod faults;
mod loads;
mod outages;
mod world;
