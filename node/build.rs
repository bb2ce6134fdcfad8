//! Lets the linker shrink a build that is optimised for size.
use std::env::var;
use std::error::Error;
use std::path::Path;
use std::process::Command;

/// Crates repeat much generic code. lld can fold equal functions, and GNU ld cannot.
const FOLD_FUNCTIONS: &str = "-Wl,--icf=all";
/// Stores relocations as bitmaps. The loader needs glibc 2.36 or musl 1.2.4.
const PACK_RELOCATIONS: &str = "-Wl,-z,pack-relative-relocs";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    if var("OPT_LEVEL")? != "s" || var("TARGET")? != var("HOST")? {
        return Ok(());
    }
    for flag in [FOLD_FUNCTIONS, PACK_RELOCATIONS] {
        if works_here(flag)? {
            println!("cargo::rustc-link-arg-bins={flag}");
        }
    }
    Ok(())
}

/// Links a small program with the flag, and runs it. Its call through a table needs a relocation.
fn works_here(flag: &str) -> Result<bool, Box<dyn Error>> {
    let dir = var("OUT_DIR")?;
    let source = Path::new(&dir).join("probe.rs");
    std::fs::write(&source, r#"fn main() { print!("{}", &1 as &dyn std::fmt::Display) }"#)?;
    let mut rustc = Command::new(var("RUSTC")?);
    rustc.arg(&source).args(["--out-dir", &dir, &format!("-Clink-arg={flag}")]);
    rustc.args(var("CARGO_ENCODED_RUSTFLAGS")?.split('\x1f').filter(|flag| !flag.is_empty()));
    rustc.args(var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    let runs = || Command::new(source.with_extension("")).output().is_ok_and(|output| output.stdout == b"1");
    Ok(rustc.output()?.status.success() && runs())
}
