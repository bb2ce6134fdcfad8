//! Real object stores: the client's contract, and backups through faults. `TRINE_STORE` chooses the store.
mod backups;
mod client;
mod proxy;
mod store;
