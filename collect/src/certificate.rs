//! The certificate that this process presents. Only the peer judges it, so it may have any version of X.509.
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{Error, InconsistentKeys};

/// Joins a chain and its key, for a client or a server. rustls' own functions for this refuse version 1.
///
/// Fails with [`Error::InconsistentKeys`] if the first certificate does not contain the public half of the key.
pub fn presented(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    provider: &CryptoProvider,
) -> Result<Arc<SingleCertAndKey>, Error> {
    let key = provider.key_provider.load_private_key(key)?;
    let contains =
        |public: &[u8]| chain.first().is_some_and(|own| own.windows(public.len()).any(|part| part == public));
    if key.public_key().is_some_and(|public| !contains(&public)) {
        return Err(InconsistentKeys::KeyMismatch.into());
    }
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}
