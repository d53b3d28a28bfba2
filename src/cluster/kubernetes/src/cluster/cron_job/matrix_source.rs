//! Reads the job's matrix from its `ConfigMap`, or from the output of its generator.

use std::path::Path;

use anyhow::{bail, ensure};

use longhaul_core::sanitize::{OneLine, short};
use longhaul_formats::{ReadOptions, SheetChoice, read_matrix_file};
use longhaul_network::intended::IntendedNetwork;

/// The folders of the `ConfigMap` and of the generator's results, as the manifests mount them.
const CONFIG_MAP: &str = "/matrix";
const GENERATED: &str = "/generated";

const MATRIX: &str = "matrix.csv";
const SCRIPT: &str = "generate.sh";
const MAX_ERROR_CHARS: usize = 2_000;

/// Returns the matrix, and the name of its source.
pub(super) fn read() -> Result<(IntendedNetwork, &'static str), String> {
    read_from(Path::new(CONFIG_MAP), Path::new(GENERATED)).map_err(|error| format!("{error:#}"))
}

fn read_from(config: &Path, generated: &Path) -> anyhow::Result<(IntendedNetwork, &'static str)> {
    let (folder, source) = match [MATRIX, SCRIPT].map(|key| config.join(key).exists()) {
        [true, false] => (config, MATRIX),
        [true, true] => bail!("the ConfigMap `matrix` has both {SCRIPT} and {MATRIX}; rename one"),
        [false, false] => bail!("the ConfigMap `matrix` needs the key {MATRIX} or {SCRIPT}"),
        [false, true] => {
            let Ok(errors) = std::fs::read(generated.join("errors")) else {
                bail!(
                    "{SCRIPT} needs an image with a shell; name it: longhaul manifests cronjob \
                     --generator IMAGE"
                );
            };
            let errors = short(String::from_utf8_lossy(&errors).trim(), MAX_ERROR_CHARS);
            ensure!(
                generated.join(MATRIX).exists(),
                "{SCRIPT} failed: {}",
                OneLine(&errors)
            );
            (generated, SCRIPT)
        }
    };

    let bytes = |file: &Path| Ok(read_matrix_file(file, SheetChoice::Only)?.text.into_bytes());
    let table = IntendedNetwork::load(&folder.join(MATRIX), ReadOptions::default(), bytes)?;
    Ok((table, source))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn each_missing_or_failed_source_is_named() {
        for (files, expected) in [
            ("c/matrix.csv", Ok(MATRIX)),
            ("c/matrix.csv g/errors", Ok(MATRIX)),
            ("c/generate.sh g/errors g/matrix.csv", Ok(SCRIPT)),
            ("c/generate.sh g/errors", Err("generate.sh failed: 0,1")),
            ("c/generate.sh", Err("--generator IMAGE")),
            ("c/generate.sh c/matrix.csv", Err("has both")),
            ("c/other.csv", Err("needs the key")),
        ] {
            let folder = tempfile::tempdir().unwrap();
            for file in files.split(' ').map(|file| folder.path().join(file)) {
                std::fs::create_dir_all(file.parent().unwrap()).unwrap();
                std::fs::write(file, "0,1\n1,0\n").unwrap();
            }

            match (
                read_from(&folder.path().join("c"), &folder.path().join("g")),
                expected,
            ) {
                (Ok((_, source)), Ok(expected)) => assert_eq!(source, expected),
                (Err(error), Err(why)) => assert!(error.to_string().contains(why), "{error}"),
                (found, _) => panic!("{files}: {found:?}"),
            }
        }
    }
}
