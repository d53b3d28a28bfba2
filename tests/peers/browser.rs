//! Renders the HTML report in headless Chromium: wide and narrow, light and dark.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use longhaul_harness::programs;

const PLAN: &str = "apiVersion: longhaul/v1\nname: small\nquestion: Is it so?\ntestbed: simulation\nrepetitions: 2\n\
                    topologies: [{name: drawn, random: {nodes: 3, base: 5ms, addition: 20ms}, seed: 1, loss: 0.1%}]\n\
                    strategies: [{policy: round-robin}, {policy: p2c-ewma}]\nbalancing:\n  duration: 20s\n\
                    \x20 qos: {within: 80ms, atLeast: 90%, window: 5s}\n\
                    \x20 service: {time: {fixed: 5ms}}\n  instances: {on: [n1, n2]}\n\
                    \x20 clients: {each: 1, rate: 10/s, arrivals: poisson}\n\
                    sweep: [{vary: balancing.clients.each, over: [2]}]\n\
                    claims: [{says: none is lost, metric: failures, of: round-robin, between: [0, 0.01], assume: deterministic},\n\
                    \x20 {says: all are, metric: failures, of: round-robin, between: [0.9, 1], assume: deterministic}]\n";

/// A script injected into a copy of the report. It expands all sections and reports the resulting
/// layout.
const PROBE: &str = "<script>addEventListener('load', () => {\n\
    document.querySelectorAll('details').forEach(one => one.open = true);\n\
    const root = document.documentElement, body = getComputedStyle(document.body);\n\
    const seen = [...document.querySelectorAll('h2')].filter(one => one.offsetHeight > 0).length;\n\
    const wide = [...document.querySelectorAll('body *')].filter(one => !one.closest('.scroll') && !one.closest('pre')\n\
      && one.getBoundingClientRect().right > root.clientWidth + 1).map(one => one.tagName).join(' ');\n\
    const captions = [...document.querySelectorAll('caption')].filter(one => one.offsetParent\n\
      && one.getBoundingClientRect().width > root.clientWidth).length;\n\
    parent.postMessage(`overflow ${root.scrollWidth - root.clientWidth} beyond [${wide}] headings ${seen} captions ${captions} \
    ground ${body.backgroundColor} ink ${body.color}`, '*'); });</script>";

/// A content security policy that forbids all external resources.
const POLICY: &str = "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\"/>";

/// Returns the path of Chromium, and reports a skip if it is missing.
fn chromium() -> Option<PathBuf> {
    programs::find("chromium-browser").or_else(|| programs::find_or_skip("chromium"))
}

/// Runs Chromium with an empty profile and no background networking, and returns its standard
/// output and error. The sandbox is disabled, as it does not work for root and the page is trusted.
fn browse(chromium: &Path, folder: &Path, args: &[&str]) -> (String, String) {
    let profile = tempfile::tempdir_in(folder).unwrap();
    // Kill the browser if it hangs.
    let output = Command::new("timeout")
        .args(["-k", "5", "120"])
        .arg(chromium)
        .args([
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--hide-scrollbars",
            "--no-first-run",
        ])
        .args([
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--disable-default-apps",
        ])
        .args(["--enable-logging=stderr", "--virtual-time-budget=5000"])
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .args(args)
        .env("HOME", profile.path())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let (stdout, stderr) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert!(
        output.status.success(),
        "{args:?}: {}: {stderr}",
        output.status
    );
    (stdout.into_owned(), stderr.into_owned())
}

/// Runs the plan in `folder` and returns the path of its report.
fn report(folder: &Path) -> PathBuf {
    std::fs::write(folder.join("plan.yaml"), PLAN).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    let output = command
        .args(["run", "plan.yaml", "--output", "run"])
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    folder.join("run/report.html")
}

fn file_url(path: &Path) -> String {
    format!("file://{}", path.display())
}

/// Loads a page under [`POLICY`], and returns its DOM and the browser's log.
fn browse_isolated(chromium: &Path, folder: &Path, page: &str) -> (String, String) {
    let copy = folder.join("copy.html");
    std::fs::write(
        &copy,
        page.replacen("<head>", &format!("<head>{POLICY}"), 1),
    )
    .unwrap();
    browse(chromium, folder, &["--dump-dom", &file_url(&copy)])
}

#[test]
fn report_is_complete_and_self_contained() {
    let Some(chromium) = chromium() else { return };
    let folder = tempfile::tempdir().unwrap();
    let page = std::fs::read_to_string(report(folder.path())).unwrap();
    // The browser logs an error for every external resource that the page requests.
    let (dom, stderr) = browse_isolated(&chromium, folder.path(), &page);
    for heading in [
        "Answer",
        "Claims",
        "Results",
        "Sweep",
        "Setup",
        "Delays",
        "Caveats",
        "How to repeat this run",
    ] {
        assert!(
            dom.contains(&format!(">{heading}</h2>")),
            "{heading} is missing"
        );
    }
    assert!(
        dom.contains("✓ held") && dom.contains("✗ not held") && dom.contains("</svg>"),
        "no verdicts or figures"
    );
    assert!(!stderr.contains("CONSOLE"), "{stderr}");
    let (_, stderr) = browse_isolated(
        &chromium,
        folder.path(),
        &page.replacen("</body>", "<img src='http://192.0.2.1/a.png'></body>", 1),
    );
    assert!(
        stderr.contains("CONSOLE") && stderr.contains("192.0.2.1"),
        "nothing is said of an image: {stderr}"
    );
}

#[test]
fn report_never_overflows_window() {
    let Some(chromium) = chromium() else { return };
    let folder = tempfile::tempdir().unwrap();
    let page = std::fs::read_to_string(report(folder.path())).unwrap();
    let copy = folder.path().join("copy.html");
    std::fs::write(
        &copy,
        page.replacen("</body>", &format!("{PROBE}</body>"), 1),
    )
    .unwrap();
    for (width, scheme, ground) in [
        (1280, 1, "rgb(255, 255, 255)"),
        (400, 1, "rgb(255, 255, 255)"),
        (400, 0, "rgb(23, 24, 27)"),
    ] {
        let frame = folder.path().join("frame.html");
        // A frame can be narrower than the narrowest window.
        let text = format!(
            "<body><script>addEventListener('message', told => document.body.append(told.data))</script>\
             <iframe style='width:{width}px;height:2000px;border:0' src='copy.html'></iframe></body>"
        );
        std::fs::write(&frame, text).unwrap();
        let scheme = format!("--blink-settings=preferredColorScheme={scheme}");
        let (dom, _) = browse(
            &chromium,
            folder.path(),
            &[
                &scheme,
                "--window-size=1400,2100",
                "--dump-dom",
                &file_url(&frame),
            ],
        );
        let expected = format!("overflow 0 beyond [] headings 9 captions 0 ground {ground}");
        assert!(dom.contains(&expected), "{width}: not {expected} in {dom}");
    }
}

#[test]
fn screenshot_is_not_blank() {
    let Some(chromium) = chromium() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (page, picture) = (report(folder.path()), folder.path().join("page.png"));
    let screenshot = format!("--screenshot={}", picture.display());
    browse(
        &chromium,
        folder.path(),
        &["--window-size=1280,4000", &screenshot, &file_url(&page)],
    );
    let bytes = std::fs::read(&picture).unwrap();
    // A blank page of this size is about 20 kB.
    assert!(
        bytes.starts_with(b"\x89PNG") && bytes.len() > 60_000,
        "{} bytes",
        bytes.len()
    );
}
