//! An outbox with its receiver, for the tests of the journal and of the listeners.
use std::path::{Path, PathBuf};

use rand::{RngExt, SeedableRng};
use trine_collect::relabel::Rule;
use trine_query::go::yaml;

use crate::line::Labels;
use crate::outbox::mock::{BOUNDS, Mock, PATIENCE, outbox_dir, wait_until};
use crate::outbox::{Bounds, Outbox, Protocol};
use crate::stage::{Pipeline, Registry, StageConfig};
use crate::status::StatusBoard;

/// Memory of a listener.
pub(crate) const MEMORY_BYTES: usize = 16 << 20;

/// One client.
pub(crate) struct Lane {
    pub(crate) outbox: Outbox,
    pub(crate) mock: Mock,
    pub(crate) board: StatusBoard,
    pub(crate) folder: tempfile::TempDir,
}

impl Lane {
    pub(crate) fn new() -> Self {
        Self::with(BOUNDS)
    }

    fn with(bounds: Bounds) -> Self {
        let mock = Mock::start();
        let board = StatusBoard::default();
        let folder = outbox_dir();
        Self { outbox: mock.outbox(&folder.path().join("outbox"), bounds, &board), mock, board, folder }
    }

    /// A lane whose outbox is full until its receiver is told to answer 204.
    pub(crate) fn full() -> Self {
        const DISK_BYTES: usize = 256 << 10;
        let lane = Self::with(Bounds { disk_bytes: DISK_BYTES as u64, ..BOUNDS });
        lane.mock.answer(503);
        let mut noise = vec![0; 2 * DISK_BYTES];
        rand::rngs::StdRng::seed_from_u64(0).fill(&mut noise[..]);
        let mut batch = lane.outbox.batch();
        batch.add_request(Protocol::RemoteWrite1, None, &noise, 1);
        assert!(lane.outbox.try_append(&mut batch).unwrap().wait_durable(PATIENCE));
        assert!(!lane.outbox.has_room());
        lane
    }

    /// The sum of a metric of the sources.
    pub(crate) fn count(&self, family: &str) -> u64 {
        self.board
            .status()
            .samples
            .iter()
            .filter(|sample| sample.family == family)
            .map(|sample| sample.value as u64)
            .sum()
    }

    pub(crate) fn lost(&self, reason: &str) -> u64 {
        self.board.status().losses.iter().filter(|loss| loss.reason == reason).filter_map(|loss| loss.lines).sum()
    }

    /// Blocks until the receiver has everything that is appended.
    pub(crate) fn settle(&self) {
        let receipt = self.outbox.try_append(&mut self.outbox.batch()).unwrap();
        wait_until("the acknowledgement", || receipt.is_acknowledged());
    }
}

pub(crate) fn pipeline(stages: &str) -> Pipeline {
    Pipeline::new(&yaml::read::<Vec<StageConfig>>(stages).unwrap(), "test", &Registry::silent()).unwrap()
}

pub(crate) fn rules(text: &str) -> Vec<Rule> {
    yaml::read(text).unwrap()
}

pub(crate) fn labels(text: &str) -> Labels {
    yaml::read(text).unwrap()
}

/// An HTTP client that goes straight to its address.
pub(crate) fn client() -> reqwest::ClientBuilder {
    #[expect(deprecated, reason = "as the node has it")]
    drop(rustls::crypto::ring::default_provider().install_default());
    reqwest::Client::builder().no_proxy().timeout(PATIENCE)
}

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut encoder, bytes).unwrap();
    encoder.finish().unwrap()
}

/// Files of an authority, and of a certificate for 127.0.0.1 that serves both ends of a connection.
pub(crate) struct Certificates {
    pub(crate) authority: PathBuf,
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

impl Certificates {
    pub(crate) fn write(folder: &Path) -> Self {
        let mut params = rcgen::CertificateParams::new([]).unwrap();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.distinguished_name.push(rcgen::DnType::CommonName, "authority");
        let issuer = rcgen::CertifiedIssuer::self_signed(params, rcgen::KeyPair::generate().unwrap()).unwrap();
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate =
            rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().signed_by(&key, &issuer).unwrap();
        let write = |name: &str, text: String| {
            std::fs::write(folder.join(name), text).unwrap();
            folder.join(name)
        };
        Self {
            authority: write("ca.pem", issuer.pem()),
            certificate: write("cert.pem", certificate.pem()),
            key: write("key.pem", key.serialize_pem()),
        }
    }
}
