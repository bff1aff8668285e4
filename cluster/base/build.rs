//! Says in one line where Hourmark cannot be built, before a compiler does in many.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_UNIX").is_none() {
        println!("cargo::error=Hourmark runs on Linux and macOS. On Windows, install and run it in WSL2.");
    }
}
