//! The bytes that a node has allocated.
//!
//! A preloaded library counts them. So the product needs no unsafe code, no other test is slower, and zstd's memory counts, too.
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::process::Command;

use tempfile::TempDir;
use trine_test_kit::ClusterBuilder;

/// Offsets of the counts in the file that the library maps.
const HELD: u64 = 0;
const PEAK: u64 = 8;

/// The counts of one process.
pub(super) struct Allocated {
    dir: TempDir,
    counts: File,
}

impl Allocated {
    /// Compiles the library.
    pub(super) fn build() -> Self {
        // The usual folder of temporary files may forbid programs.
        std::fs::create_dir_all(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        std::fs::write(dir.path().join("allocated.c"), include_str!("allocated.c")).unwrap();
        let flags = ["-O2", "-shared", "-fPIC", "-o", "allocated.so", "allocated.c"];
        let output = Command::new("cc").args(flags).current_dir(dir.path()).output().expect("cc is installed");
        assert!(output.status.success(), "{output:?}");
        let counts = File::create_new(dir.path().join("counts")).unwrap();
        counts.write_all_at(&[0; 16], 0).unwrap();
        Self { dir, counts }
    }

    pub(super) fn preload(&self, node: ClusterBuilder) -> ClusterBuilder {
        let dir = self.dir.path();
        node.env("LD_PRELOAD", dir.join("allocated.so")).env("ALLOCATED_FILE", dir.join("counts"))
    }

    pub(super) fn held_bytes(&self) -> u64 {
        self.read(HELD)
    }

    pub(super) fn peak_bytes(&self) -> u64 {
        self.read(PEAK)
    }

    pub(super) fn reset_peak(&self) {
        self.counts.write_all_at(&[0; 8], PEAK).unwrap();
    }

    /// Reads until two results agree, because the kernel may copy a count byte by byte while it changes.
    fn read(&self, offset: u64) -> u64 {
        let (mut first, mut second) = ([0_u8; 8], [1_u8; 8]);
        while first != second {
            self.counts.read_exact_at(&mut first, offset).unwrap();
            self.counts.read_exact_at(&mut second, offset).unwrap();
        }
        u64::from_ne_bytes(first)
    }
}
