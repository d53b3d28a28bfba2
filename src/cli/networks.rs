//! `longhaul networks`: lists the built-in cloud regions and access profiles, with their sources.

use std::io::{self, Write};
use std::process::ExitCode;

use clap::Args;
use serde_json::{Value, json};

use super::json_option::JsonOutputArgs;
use super::output_formatting::{json_instead, table};
use super::terminal::{columns, hanging};
use longhaul_core::formats;
use longhaul_core::topology::NodeName;
use longhaul_formats::{ASSUMED_LOCAL_DELAY, CLOUD_PROVIDERS, RegionTable, has_local_delays};
use longhaul_network::intended::AccessProfile;

/// List the built-in cloud regions and access profiles.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul networks
  longhaul matrix show aws:us-east-1,eu-west-1,ap-northeast-1
  longhaul lab up gcp:us-east1=3,europe-west1=2    # five nodes in two regions
  longhaul wrap --profile 3g -- ./test.sh")]
pub(super) struct NetworksArgs {
    #[command(flatten)]
    json: JsonOutputArgs,
}

pub(super) fn run(args: &NetworksArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut clouds = Vec::new();
    for provider in CLOUD_PROVIDERS {
        clouds.push((provider.name, provider.table()?));
    }
    if !json_instead(&args.json, out, formats::NETWORKS, || document(&clouds))? {
        let width = columns(io::stdout()).unwrap_or(100).min(100);
        print_clouds(&clouds, width, out)?;
        print_profiles(width, out)?;
    }
    Ok(ExitCode::SUCCESS)
}

fn print_clouds(
    clouds: &[(&str, RegionTable)],
    width: usize,
    out: &mut dyn Write,
) -> io::Result<()> {
    let heading = "Cloud regions, with every pair measured. Use them in place of a matrix, as in \
                   aws:us-east-1,eu-west-1=3 for four nodes, or aws:all. Each direction gets half \
                   of the round trip.";
    writeln!(out, "{}", hanging("", heading, 0, width))?;
    for (name, table) in clouds {
        let regions: Vec<String> = table.names.iter().map(with_place).collect();
        let [source, date] = [&table.metadata.source, &table.metadata.date]
            .map(|text| text.as_deref().unwrap_or_default());
        writeln!(
            out,
            "\n{}",
            hanging(&format!("{name}: "), &regions.join(", "), 2, width)
        )?;
        writeln!(
            out,
            "{}",
            hanging("  source: ", &format!("{source}; {date}"), 4, width)
        )?;
        if !has_local_delays(table) {
            writeln!(
                out,
                "  within a region: not measured; {ASSUMED_LOCAL_DELAY} each way is assumed"
            )?;
        }
    }
    Ok(())
}

fn with_place(region: &NodeName) -> String {
    let place = match region.as_str() {
        "westeurope" => "Amsterdam",
        "me-south-1" => "Bahrain",
        "europe-west1" => "Belgium",
        "ca-west-1" => "Calgary",
        "us-west-1" => "California",
        "af-south-1" => "Cape Town",
        "uaenorth" => "Dubai",
        "eu-west-1" | "northeurope" => "Dublin",
        "eu-central-1" | "germanywestcentral" | "europe-west3" => "Frankfurt",
        "ap-east-1" | "eastasia" => "Hong Kong",
        "ap-south-2" => "Hyderabad",
        "centralus" | "us-central1" => "Iowa",
        "ap-southeast-3" => "Jakarta",
        "southafricanorth" | "africa-south1" => "Johannesburg",
        "eu-west-2" | "uksouth" | "europe-west2" => "London",
        "ap-southeast-5" => "Malaysia",
        "ap-southeast-4" => "Melbourne",
        "mx-central-1" => "Mexico",
        "eu-south-1" => "Milan",
        "ca-central-1" | "northamerica-northeast1" => "Montreal",
        "ap-south-1" | "asia-south1" => "Mumbai",
        "us-east-2" => "Ohio",
        "us-west-2" | "us-west1" => "Oregon",
        "ap-northeast-3" => "Osaka",
        "eu-west-3" | "francecentral" => "Paris",
        "centralindia" => "Pune",
        "ap-northeast-2" | "koreacentral" => "Seoul",
        "ap-southeast-1" | "southeastasia" | "asia-southeast1" => "Singapore",
        "us-east1" => "South Carolina",
        "eu-south-2" => "Spain",
        "eu-north-1" => "Stockholm",
        "ap-southeast-2" | "australiaeast" | "australia-southeast1" => "Sydney",
        "sa-east-1" | "brazilsouth" | "southamerica-east1" => "São Paulo",
        "asia-east1" => "Taiwan",
        "il-central-1" => "Tel Aviv",
        "ap-southeast-7" => "Thailand",
        "ap-northeast-1" | "japaneast" | "asia-northeast1" => "Tokyo",
        "canadacentral" => "Toronto",
        "me-central-1" => "UAE",
        "us-east-1" | "eastus" | "eastus2" | "us-east4" => "Virginia",
        "westus2" => "Washington",
        "eu-central-2" => "Zurich",
        _ => return region.to_string(),
    };
    format!("{region} ({place})")
}

fn print_profiles(width: usize, out: &mut dyn Write) -> io::Result<()> {
    let heading = "Access profiles, for --profile and `profile:`. They are typical figures, not measured \
                   networks. Jitter and loss apply to each direction.";
    writeln!(out, "\n{}\n", hanging("", heading, 0, width))?;
    let mut rows = table([
        "PROFILE",
        "NETWORK",
        "RTT MS",
        "DOWN MBIT/S",
        "UP",
        "JITTER MS",
        "LOSS",
    ]);
    for figures in AccessProfile::all().map(AccessProfile::figures) {
        let [down, up] =
            [figures.down_kbit, figures.up_kbit].map(|kbit| (kbit as f64 / 1e3).to_string());
        rows.add_row([
            figures.name.to_owned(),
            figures.description.to_owned(),
            figures.rtt_ms.to_string(),
            down,
            up,
            figures.jitter_ms.to_string(),
            format!("{}%", figures.loss_percent),
        ]);
    }
    writeln!(out, "{}\n", rows.trim_fmt())?;
    for figures in AccessProfile::all().map(AccessProfile::figures) {
        let source = format!("{}; {}", figures.source, figures.date.unwrap_or("undated"));
        writeln!(
            out,
            "{}",
            hanging(&format!("{}: ", figures.name), &source, 2, width)
        )?;
    }
    Ok(())
}

fn document(clouds: &[(&str, RegionTable)]) -> Value {
    let clouds = clouds.iter().map(|(name, table)| {
        json!({ "name": name, "regions": table.names, "source": table.metadata.source, "date": table.metadata.date, "has_local_delays": has_local_delays(table) })
    });
    let profiles = AccessProfile::all()
        .map(AccessProfile::figures)
        .map(|figures| {
            json!({
                "name": figures.name,
                "description": figures.description,
                "basis": "typical",
                "rtt_ms": figures.rtt_ms,
                "down_bps": figures.down_kbit * 1_000,
                "up_bps": figures.up_kbit * 1_000,
                "jitter_ms": figures.jitter_ms,
                "loss": f64::from(figures.loss_percent) / 100.0,
                "source": figures.source,
                "date": figures.date,
            })
        });
    json!({ "clouds": clouds.collect::<Value>(), "profiles": profiles.collect::<Value>() })
}
