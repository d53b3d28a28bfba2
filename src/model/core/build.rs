//! Stops a build for another system than Linux early, as all other crates wait for this one.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        println!(
            "cargo::error=longhaul runs only on Linux; build it inside WSL2 or a Linux virtual machine"
        );
    }
}
