//! Tests of `dist/kernel/fetch`, with a folder for kernel.org and stand-ins for apt.

use std::fs;
use std::process::Command;

use longhaul_harness::programs;

const FETCH: &str = include_str!("../../dist/kernel/fetch");

/// Pins an archive with the content `abc`, on a system without package lists. The files that are
/// named after suites list their versions.
const STAND_INS: &str = r#"
sha256=ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad
keyring=$PWD/stable installed=$PWD/missing root=$PWD url=file://$PWD/v7.x/linux-7.3.tar.xz
apt-get() { [ "$1" = indextargets ] || grep -q 'signed-by=.* http://deb.debian.org/' sources.list; }
apt-cache() { printf 'linux-source-%s\n' $(cat "$root/$(awk '{ print $(NF-1) }' sources.list)"); }
dpkg-deb() { :; }
"#;

/// Returns the file name of the chosen archive, if there is one, and standard error.
fn fetch(upstream: Option<&str>, backports: &str, stable: &str) -> (Option<String>, String) {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    fs::write(folder.join("trixie-backports"), backports).unwrap();
    fs::write(folder.join("stable"), stable).unwrap();
    if let Some(content) = upstream {
        fs::create_dir(folder.join("v7.x")).unwrap();
        fs::write(folder.join("v7.x/linux-7.3.tar.xz"), content).unwrap();
    }
    let (settings, rest) = FETCH.split_once("\n\n").unwrap();
    let output = Command::new("bash")
        .args(["-c", &[settings, STAND_INS, rest].concat(), "fetch", "work"])
        .env_remove("LONGHAUL_KERNEL_MIRROR")
        .current_dir(folder)
        .output()
        .unwrap();
    let path = String::from_utf8(output.stdout).unwrap();
    let name = path
        .trim()
        .rsplit_once('/')
        .map(|(_, name)| name.to_owned());
    assert_eq!(
        output.status.code(),
        Some(if name.is_some() { 0 } else { 2 })
    );
    (name, String::from_utf8(output.stderr).unwrap())
}

#[test]
fn takes_the_upstream_archive_only_with_its_checksum() {
    if programs::find_or_skip("curl").is_none() {
        return;
    }
    assert_eq!(fetch(Some("abc"), "7.4", "").0.unwrap(), "linux-7.3.tar.xz");
    let (name, errors) = fetch(Some("abd"), "", "");
    assert_eq!(name, None);
    for text in ["has the SHA-256", "linux-7.3.tar.xz elsewhere"] {
        assert!(errors.contains(text), "{errors}");
    }
}

#[test]
fn prefers_the_tested_source_and_falls_back_to_the_closest_version() {
    if programs::find_or_skip("curl").is_none() {
        return;
    }
    if programs::find_or_skip("dpkg").is_none() {
        return;
    }
    let (name, errors) = fetch(Some("abc"), "7.3", "");
    assert_eq!(name.unwrap(), "linux-source-7.3.tar.xz", "{errors}");
    for (backports, stable, version) in [
        ("7.4 7.3 7.2", "6.12", Some("7.3")),
        ("7.10 7.9 8.0", "6.12", Some("7.9")),
        ("", "7.11", Some("7.11")),
        ("7.2", "6.12", None),
    ] {
        let (name, errors) = fetch(None, backports, stable);
        let expected = version.map(|version| format!("linux-source-{version}.tar.xz"));
        assert_eq!(name, expected, "{errors}");
    }
}
