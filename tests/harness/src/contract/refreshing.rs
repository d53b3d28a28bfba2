//! The part of the contract for `apply --refresh`, and for `verify`.

use super::{PING, ROUND_TRIP_MS, Suite, TOLERANCE, fastest_ms, is_bare, is_delayed};

const REFRESH: &str = "apply @kept.csv --for 10m --refresh";

impl Suite<'_> {
    pub(super) fn refreshing(&mut self) {
        self.repeated_refresh_is_silent();
        self.verify_measures_what_is_in_force();
        self.faults_outlast_a_new_matrix();
        self.overlapping_refreshes_succeed();

        self.run("clear", 0);
        let output = self.run(&self.verify_command("far.csv"), 1);
        assert!(output.contains("has no delays"), "{output}");
        self.assert_ping(is_bare);
        self.refresh_yields_to_a_holder();
        self.run("clear", 0);
    }

    /// Makes `file` the matrix that [`REFRESH`] keeps.
    fn keep(&self, file: &str) {
        std::fs::copy(self.folder.join(file), self.folder.join("kept.csv")).expect("copy a matrix");
    }

    #[track_caller]
    fn assert_ping(&self, is_expected: impl Fn(&str) -> bool) {
        let ping = self.subject.ping(PING);
        assert!(is_expected(&ping), "{ping}");
    }

    pub(super) fn verify_command(&self, file: &str) -> String {
        let prefix = if self.subject.is_lab() { "lab " } else { "" };
        format!(
            "{prefix}verify @{file} --probes 5 {TOLERANCE} --output @in-force-{}",
            self.commands
        )
    }

    fn repeated_refresh_is_silent(&mut self) {
        self.keep("far.csv");
        self.run(REFRESH, 0);
        self.assert_ping(is_delayed);
        assert_eq!(self.run(REFRESH, 0), "");
        self.run("status", 0);
    }

    fn verify_measures_what_is_in_force(&mut self) {
        let kind = if self.subject.is_lab() { "lab" } else { "" };
        for (file, code, word) in [("far.csv", 0, "PASS"), ("near.csv", 1, "FAIL")] {
            let output = self.run(&self.verify_command(file), code);
            let verdict = output.lines().last().unwrap_or_default();
            let names_it = verdict.contains(&format!("; on {kind}")) && verdict.ends_with('`');
            assert!(verdict.starts_with(word) && names_it, "{output}");
            self.assert_ping(is_delayed);
        }
    }

    fn faults_outlast_a_new_matrix(&mut self) {
        let [first, second] = [0, 1].map(|index| self.subject.entries()[index]);
        let options = self.subject.other_options();
        self.run_with(&format!("set {first} {second} --delay +60ms"), options, 0);
        self.run_with(&format!("partition {first} {second} --for 10m"), options, 0);
        self.run(&self.verify_command("far.csv"), 1);

        self.keep("near.csv");
        assert_eq!(self.run(REFRESH, 0), "");
        self.assert_ping(|ping| fastest_ms(ping).is_infinite());

        // The addition is on top of the new matrix.
        self.run_with("heal", options, 0);
        self.assert_ping(|ping| (62.0..ROUND_TRIP_MS).contains(&fastest_ms(ping)));
        self.run_with("set --clear", options, 0);
        self.assert_ping(is_bare);
    }

    fn overlapping_refreshes_succeed(&mut self) {
        self.keep("far.csv");
        let all = [self.subject.options(), self.subject.other_options()].repeat(2);
        let runs: Vec<_> = all.iter().map(|it| self.start(REFRESH, it)).collect();
        for run in runs {
            let (code, output) = run.finish();
            assert_eq!(code, 0, "{output}");
        }
        self.assert_ping(is_delayed);
    }

    fn refresh_yields_to_a_holder(&mut self) {
        let holder = self.hold();
        self.keep("near.csv");
        let output = self.run(REFRESH, 1);
        assert!(output.starts_with("not refreshed: "), "{output}");
        assert_eq!(self.run(REFRESH, 1), "");
        self.assert_ping(is_delayed);

        holder.interrupt();
        self.keep("far.csv");
        let output = self.run(REFRESH, 0);
        assert!(output.ends_with("is refreshed again\n"), "{output}");
        self.assert_ping(is_delayed);
    }
}
