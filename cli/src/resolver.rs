//! Gives reqwest the resolver of `trine_collect::net` in place of glibc's.
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

pub(crate) struct Resolver;

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            // reqwest replaces the port 0 with that of the URL.
            let found = trine_collect::net::resolve(name.as_str(), 0).await?;
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}
