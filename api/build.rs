//! Compiles `proto/tempopb.proto` with a pure-Rust protobuf compiler, and compresses the files of the web UI.
use std::error::Error;
use std::fmt::Write;
use std::fs::File;
use std::path::PathBuf;

use flate2::Compression;
use flate2::write::GzEncoder;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let files = protox::compile(["proto/tempopb.proto"], ["proto"])?;
    tonic_prost_build::configure()
        .build_client(false)
        .btree_map(".")
        .extern_path(".opentelemetry.proto.common.v1", "::opentelemetry_proto::tonic::common::v1")
        .compile_fds(files)?;
    pack_ui()
}

/// Compresses the files in `ui/dist`, and lists their names and contents as a Rust slice, for `src/ui/files.rs`.
fn pack_ui() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=ui/dist");
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    let mut names = Vec::new();
    for entry in std::fs::read_dir("ui/dist")? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    // The node fills the page in for each request, so it is kept as text.
    names.retain(|name| name != "index.html");
    names.sort();
    let mut list = String::from("&[\n");
    for name in names {
        let packed = out.join(format!("{name}.gz"));
        let mut encoder = GzEncoder::new(File::create(&packed)?, Compression::best());
        std::io::copy(&mut File::open(format!("ui/dist/{name}"))?, &mut encoder)?;
        encoder.finish()?;
        writeln!(list, "({name:?}, include_bytes!({:?})),", packed.display().to_string())?;
    }
    list.push(']');
    Ok(std::fs::write(out.join("ui_files.rs"), list)?)
}
