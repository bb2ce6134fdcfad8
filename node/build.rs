//! Lets the linker fold equal functions in a build that is optimised for size. Crates repeat much generic code.
use std::env::var;
use std::error::Error;
use std::path::Path;
use std::process::Command;

const FOLD: &str = "-Wl,--icf=all";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    if var("OPT_LEVEL")? == "s" && linker_can_fold()? {
        println!("cargo::rustc-link-arg-bins={FOLD}");
    }
    Ok(())
}

/// Links an empty program with the flag, because lld has it and GNU ld does not.
fn linker_can_fold() -> Result<bool, Box<dyn Error>> {
    let dir = var("OUT_DIR")?;
    let source = Path::new(&dir).join("probe.rs");
    std::fs::write(&source, "fn main() {}")?;
    let mut rustc = Command::new(var("RUSTC")?);
    rustc.arg(source).args(["--out-dir", &dir, "--target", &var("TARGET")?, &format!("-Clink-arg={FOLD}")]);
    rustc.args(var("CARGO_ENCODED_RUSTFLAGS")?.split('\x1f').filter(|flag| !flag.is_empty()));
    rustc.args(var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    Ok(rustc.output()?.status.success())
}
