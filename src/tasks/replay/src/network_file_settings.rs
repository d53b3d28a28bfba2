//! The parts of a replay's network files that do not change over time.

use longhaul_netns::LabOptions;
use longhaul_network::intended::IntendedNetwork;

/// The lab options and notes of all network files of a replay.
#[derive(Default)]
pub struct NetworkFileSettings {
    /// The lab options of each file.
    files: Vec<LabOptions>,
    /// Notes on how the files were read.
    pub notes: Vec<String>,
}

impl NetworkFileSettings {
    pub fn new<'a>(files: impl IntoIterator<Item = &'a (String, IntendedNetwork)>) -> Self {
        let mut settings = Self::default();
        for (name, intended) in files {
            settings.files.push(LabOptions::from_intended(intended));
            let notes = intended.input_notes().into_iter();
            settings
                .notes
                .extend(notes.map(|note| format!("{name}: {note}")));
        }
        settings
    }

    /// Returns the options of a temporary lab, each from the first file that sets it.
    pub fn lab_options(&self) -> LabOptions {
        let mut options = LabOptions::default();
        for file in &self.files {
            options.mtu = options.mtu.or(file.mtu);
            options.tcp = options.tcp.or(&file.tcp);
            options.bytes_in_flight = options.bytes_in_flight.max(file.bytes_in_flight);
        }
        options
    }
}
