//! Tells the crate whether this is a development build, and rejects unsupported systems with one clear error.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_UNIX").is_none() {
        println!("cargo::error=Hourmark runs on Linux and macOS. On Windows, install and run it in WSL2.");
    }

    // `debug_assertions` would not tell, because the dev profile turns them off for our crates.
    println!("cargo::rustc-check-cfg=cfg(development_build)");
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo::rustc-cfg=development_build");
    }
}
