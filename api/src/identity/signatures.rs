//! Lets `jsonwebtoken` check signatures with `ring`, which the binary has for TLS.
use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{ErrorKind, Result};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind};
use ring::signature::{self as ring_signature, RsaPublicKeyComponents, UnparsedPublicKey};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::UnsupportedAlgorithm.into()),
    verifier_factory: verifier,
    key_utils: KeyUtils::new_unimplemented(),
};

/// Must precede each use of the library. Only the first call counts.
pub(super) fn install() {
    let _installed_before = PROVIDER.install_default();
}

fn verifier(algorithm: &Algorithm, key: &DecodingKey) -> Result<Box<dyn JwtVerifier>> {
    Ok(Box::new(Verifier { algorithm: *algorithm, key: key.clone() }))
}

struct Verifier {
    algorithm: Algorithm,
    key: DecodingKey,
}

impl JwtVerifier for Verifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

impl signature::Verifier<Vec<u8>> for Verifier {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> std::result::Result<(), signature::Error> {
        use Algorithm::{ES256, ES384, PS256, RS256};
        let checked = match (self.algorithm, self.key.kind()) {
            (RS256 | PS256, DecodingKeyKind::RsaModulusExponent { n, e }) => {
                // Some issuers keep the zero in front that signed integers have.
                let key = RsaPublicKeyComponents { n: n.strip_prefix(&[0]).unwrap_or(n), e: &e[..] };
                let padding = match self.algorithm {
                    RS256 => &ring_signature::RSA_PKCS1_2048_8192_SHA256,
                    _ => &ring_signature::RSA_PSS_2048_8192_SHA256,
                };
                key.verify(padding, message, signature)
            }
            (ES256 | ES384, DecodingKeyKind::SecretOrDer(point)) if self.key.family() == AlgorithmFamily::Ec => {
                let curve = match self.algorithm {
                    ES256 => &ring_signature::ECDSA_P256_SHA256_FIXED,
                    _ => &ring_signature::ECDSA_P384_SHA384_FIXED,
                };
                UnparsedPublicKey::new(curve, point).verify(message, signature)
            }
            _ => Err(ring::error::Unspecified),
        };
        checked.map_err(|_| signature::Error::new())
    }
}
