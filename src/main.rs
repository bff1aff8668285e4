//! The `hourmark` binary: arguments in, exit code out.

#![warn(clippy::print_stderr, reason = "`eprintln!` panics where nobody reads stderr any more")]

mod cli;

/// musl's own allocator is slow when several threads allocate. glibc's keeps what each thread has freed, which takes half as much
/// memory again during an import.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    cli::run()
}
