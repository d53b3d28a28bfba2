//! Tests of the lab-only parts of reports: measured delays, testbed behaviour and trial caveats.

use super::*;

#[test]
fn measured_delays_are_shown() {
    let folder = tempfile::tempdir().expect("a folder");
    run_sweep("", 2, folder.path());
    assert!(!compose(folder.path()).2.contains("id=\"measured-1\""));
    let matrices = folder.path().join("matrices");
    fs::copy(
        matrices.join("p0-t1.csv"),
        matrices.join("measured-p0-t0.csv"),
    )
    .expect("copied");
    let text = compose(folder.path()).2;
    check(&text);
    assert!(text.contains("id=\"measured-1\"") && text.contains("id=\"error-1\""));
}

/// Returns the cell texts of the table with this caption.
fn table_below(text: &str, caption: &str) -> Vec<Vec<String>> {
    let document = parsed(text);
    let caption = document
        .descendants()
        .find(|node| {
            node.tag_name().name() == "caption"
                && node.text().is_some_and(|text| text.starts_with(caption))
        })
        .expect("a caption");
    let table = caption.parent().expect("a table");
    table
        .descendants()
        .filter(|node| node.has_tag_name("tr"))
        .map(|row: roxmltree::Node| -> Vec<String> {
            row.descendants()
                .filter(roxmltree::Node::is_text)
                .filter_map(|node| node.text())
                .map(str::trim)
                .filter(|text| !text.is_empty())
                .map(str::to_owned)
                .collect()
        })
        .collect()
}

#[test]
fn testbed_section_flags_values_above_threshold() {
    let folder = tempfile::tempdir().expect("a folder");
    run_sweep("", 8, folder.path());
    assert!(
        !compose(folder.path()).2.contains("Testbed health"),
        "virtual time has no conduct"
    );
    for (trial, late, dropped) in [
        ("t0-r0-s0", 1.0, "0"),
        ("t0-r1-s0", 4.5, "0"),
        ("t0-r0-s1", 2.0, ""),
        ("t0-r1-s1", 3.0, "0"),
    ] {
        let trial = folder.path().join(format!("trials/p0-{trial}"));
        fs::write(trial.join("conduct.csv"), conduct_csv(late, dropped)).expect("written");
        let events = "what,at_s,late_ms,took_ms\nremove <i2>,10.000,0.100,30.000\n"
            .replace("0.100", &late.to_string());
        fs::write(trial.join("events.csv"), events).expect("written");
        let record = fs::read_to_string(trial.join("trial.json")).expect("a trial");
        let mut record: Value = longhaul_core::json::from_str(&record).expect("JSON");
        record["tables"]
            .as_array_mut()
            .expect("a list")
            .extend(["conduct", "events"].map(Value::from));
        fs::write(trial.join("trial.json"), record.to_string()).expect("written");
    }
    let text = compose(folder.path()).2;
    check(&text);
    let leaving = table_below(&text, "Request lateness");
    let first = "round-robin 2 200 0 0.250 ✗ 4.500 9.500 4.000";
    assert_eq!(leaving[1].join(" "), first);
    let second = "<script>x 2 200 0 0.250 3.000 9.500 4.000";
    assert_eq!(leaving[2].join(" "), second);
    let around = table_below(&text, "Machine load and network emulation during");
    assert_eq!(around[1].join(" "), "round-robin 2 2.1 1.50 8000 0 6 0");
    assert_eq!(around[2][5], "–", "unknown in one trial");
    let happened = table_below(&text, "Timeline events");
    assert_eq!(happened[1].join(" "), "remove <i2> 10.0 4 4.5 30.0");
    let each = table_below(&text, "Request lateness, by trial");
    assert_eq!(each.len(), 5);
    // Only the value above its limit is marked, once in the strategy table and once in the trial
    // table.
    let document = parsed(&text);
    let marked = document
        .descendants()
        .filter(|node| node.attribute("class") == Some("number no"));
    assert_eq!(
        marked.filter_map(|node| node.text()).collect::<Vec<_>>(),
        ["✗ 4.500"; 2]
    );
}

fn conduct_csv(late: f64, dropped: &str) -> String {
    format!(
        "what,value\nrequests,100.000000\nnot_sent,0.000000\nlateness_p50_ms,0.250000\nlateness_p99_ms,{late}\n\
             lateness_max_ms,9.500000\nlateness_bound_ms,4.000000\nsteal,0.021000\nload1,1.500000\n\
             packets_delayed,4000.000000\npackets_dropped,{dropped}\npackets_late,3.000000\nagent_restarts,0.000000\n"
    )
}

#[test]
fn caveats_appear_in_page_and_summary() {
    let folder = tempfile::tempdir().expect("a folder");
    run_sweep("", 8, folder.path());
    assert!(
        !compose(folder.path()).1.contains("warning: "),
        "there is nothing to note"
    );
    for (trial, caveats) in [
        ("t0-r0-s0", vec!["It was late."]),
        ("t1-r1-s1", vec!["It was late.", "It <rained>."]),
    ] {
        let path = folder.path().join(format!("trials/p0-{trial}/trial.json"));
        let mut record: Value =
            longhaul_core::json::from_slice(&fs::read(&path).expect("a trial")).expect("JSON");
        record["caveats"] = caveats.into();
        fs::write(&path, record.to_string()).expect("written");
    }
    let (_, summary, text) = compose(folder.path());
    assert!(
        summary.ends_with("\nwarning: It was late. (2 trials)\nwarning: It <rained>. (1 trial)\n"),
        "{summary}"
    );
    let page = parsed(&text);
    let items: Vec<&str> = page
        .descendants()
        .filter(|node| node.has_tag_name("li"))
        .filter_map(|node| node.text())
        .collect();
    assert!(
        items.ends_with(&["It was late. (2 trials)", "It <rained>. (1 trial)"]),
        "{items:?}"
    );
}

#[test]
fn load_average_alone_does_not_make_a_lab_busy() {
    for (late, is_busy) in [(0, false), (50, true)] {
        let folder = tempfile::tempdir().expect("a folder");
        run_sweep("", 1, folder.path());
        let noise = r#"{"hostNoise": {"load1": 9.0, "steal": 0.0}, "machine": {"cpus": 2}}"#;
        fs::write(folder.path().join("run.json"), noise).expect("written");
        let trial = folder.path().join("trials/p0-t0-r0-s0");
        let conduct = format!("what,value\nrequests,100\nrequests_late,{late}\n");
        fs::write(trial.join("conduct.csv"), conduct).expect("written");
        let record = fs::read_to_string(trial.join("trial.json")).expect("a trial");
        let record = record.replace(r#""tables": ["#, r#""tables": ["conduct","#);
        fs::write(trial.join("trial.json"), record).expect("written");

        let (directory, mut description) = RunDirectory::existing(folder.path()).expect("a run");
        description.testbed = "lab".to_owned();
        let summary = longhaul_experiment::report::make(&directory, &description)
            .expect("a report")
            .summary(None);
        assert_eq!(
            summary.contains("The machine was busy"),
            is_busy,
            "{summary}"
        );
    }
}
