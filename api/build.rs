//! Compiles `proto/tempopb.proto` with a pure-Rust protobuf compiler, and lists the files of the web UI.
use std::error::Error;
use std::fmt::Write;
use std::path::PathBuf;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let files = protox::compile(["proto/tempopb.proto"], ["proto"])?;
    tonic_prost_build::configure()
        .build_client(false)
        .btree_map(".")
        .extern_path(".opentelemetry.proto.common.v1", "::opentelemetry_proto::tonic::common::v1")
        .compile_fds(files)?;
    list_ui()
}

/// Writes the names and contents of the files in `ui/dist` as a Rust slice, for `src/ui/files.rs`.
fn list_ui() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=ui/dist");
    let mut names = Vec::new();
    for entry in std::fs::read_dir("ui/dist")? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    let mut list = String::from("&[\n");
    for name in names {
        writeln!(list, "({name:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/ui/dist/\", {name:?}))),")?;
    }
    list.push(']');
    Ok(std::fs::write(PathBuf::from(std::env::var("OUT_DIR")?).join("ui_files.rs"), list)?)
}
