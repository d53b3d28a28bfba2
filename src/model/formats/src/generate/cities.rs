//! [`Cities`]: generates delays from the great-circle distances between cities.

use std::collections::HashSet;

use crate::error::SheetErrorExt;
use rand_chacha::ChaCha8Rng;

use super::{GenerateError, GeneratorStream, rng, unit_interval};
use crate::csv::delay_cell::excerpt;
use crate::{Problem, ReadError};
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Rtt};
use longhaul_matrix::DelayMatrix;
use longhaul_sheet::{
    ColumnHeader, ColumnMeaning, DirectiveKey, HeaderRow, NodeNameIndex, NumberFormatDetector, Row,
    Sheet, SheetErrorKind, is_missing_value, is_number,
};

const EARTH_RADIUS_KM: f64 = 6_371.0;

/// Rounding step for round trips: far below the model's error, but coarse enough to hide platform
/// differences in trigonometric functions.
const GRAIN_NS: u64 = 10_000;

#[derive(Debug, Clone, PartialEq)]
pub struct City {
    pub name: NodeName,
    /// Degrees north.
    pub latitude: f64,
    /// Degrees east.
    pub longitude: f64,
}

impl City {
    /// Returns the great-circle distance in kilometres, using the haversine formula.
    pub fn distance_km(&self, other: &Self) -> f64 {
        let from = self.latitude.to_radians();
        let to = other.latitude.to_radians();
        let h = haversine(other.latitude - self.latitude)
            + from.cos() * to.cos() * haversine(other.longitude - self.longitude);
        2.0 * EARTH_RADIUS_KM * h.sqrt().min(1.0).asin()
    }
}

fn haversine(degrees: f64) -> f64 {
    (degrees.to_radians() / 2.0).sin().powi(2)
}

/// Generates delays between cities as `RTT = max(floor, base + per_km · distance + N(0, noise))`,
/// with one noise sample per pair.
///
/// The round trip is rounded to 0.01 ms and split into halves. The defaults are a fit to the round
/// trips between six European regions of a public cloud (15 pairs, residual 3.2 ms root mean
/// square).
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Cities<'a> {
    pub cities: &'a [City],
    /// The round-trip time at zero distance.
    pub base: Rtt,
    /// Round-trip time added per kilometre of distance.
    pub per_km: Rtt,
    /// The minimum round-trip time.
    pub floor: Rtt,
    /// Standard deviation of the noise on the round trip; zero for none.
    pub noise: Rtt,
    pub seed: u64,
}

impl<'a> Cities<'a> {
    /// Creates a generator with the default parameters: an RTT of 3.956 ms + 0.01983 ms/km, at
    /// least 1 ms, without noise.
    pub const fn with_default_fit(cities: &'a [City]) -> Self {
        Self {
            cities,
            base: Rtt::from_micros(3_956),
            per_km: Rtt::from_nanos(19_830),
            floor: Rtt::from_millis(1),
            noise: Rtt::ZERO,
            seed: 0,
        }
    }

    /// Generates the matrix. Each direction gets half of the pair's round trip.
    pub fn generate(&self) -> Result<DelayMatrix, GenerateError> {
        let n = self.cities.len();
        GenerateError::check_nodes(n, "the list of cities")?;
        if self.noise > Rtt::from_millis(10_000) {
            return Err(GenerateError::Noise(self.noise));
        }
        let mut rng = rng(self.seed, GeneratorStream::Cities);
        let mut delays = vec![Delay::ZERO; n * n];
        for from in 0..n {
            for to in from + 1..n {
                let noise = match self.noise {
                    Rtt::ZERO => 0.0,
                    _ => standard_normal(&mut rng),
                };
                let (there, back) = self.round_trip(from, to, noise).split_evenly();
                delays[from * n + to] = there;
                delays[to * n + from] = back;
            }
        }
        let names = self.cities.iter().map(|city| city.name.clone()).collect();
        Ok(DelayMatrix::new(names, delays)?)
    }

    /// Returns the round trip between two cities, with `noise` in standard deviations.
    fn round_trip(&self, from: usize, to: usize, noise: f64) -> Rtt {
        let km = self.cities[from].distance_km(&self.cities[to]);
        let ms = self.base.as_millis_f64()
            + self.per_km.as_millis_f64() * km
            + self.noise.as_millis_f64() * noise;
        let rtt = Rtt::from_millis_f64(ms).unwrap_or_default();
        let ns = rtt.max(self.floor).as_nanos();
        Rtt::from_nanos((ns + GRAIN_NS / 2) / GRAIN_NS * GRAIN_NS)
    }
}

/// Samples N(0, 1) with the Box–Muller transform. Implemented here so that results do not depend on
/// library versions.
fn standard_normal(rng: &mut ChaCha8Rng) -> f64 {
    let radius = 1.0 - unit_interval(rng);
    let angle = unit_interval(rng);
    (-2.0 * radius.ln()).sqrt() * (std::f64::consts::TAU * angle).cos()
}

/// Parses a list of cities. `file` is the name used in errors.
///
/// An optional header names the columns in any order; columns other than name, latitude and
/// longitude are ignored. Without a header, each line is `name,latitude,longitude`.
///
/// Also returns a note that lists the unused columns.
pub fn parse_cities(file: &str, bytes: &[u8]) -> Result<(Vec<City>, Option<String>), ReadError> {
    let sheet = Sheet::parse(file, bytes)?;
    let mut rows = sheet.rows().peekable();
    let header = rows.next_if(|first| first.len() > 2 && HeaderRow::from_row(first).is_some());
    let columns = match header.as_ref().and_then(HeaderRow::from_row) {
        Some(header_row) => {
            let line = header.as_ref().map_or(0, |header| header.line);
            let indices = CityColumns::named(&sheet, &header_row)
                .map_err(|problem| sheet.error(line, problem))?;
            header_row.check_unnamed(&sheet)?;
            indices
        }
        None => CityColumns::unnamed(),
    };
    check_degrees(&sheet)?;
    let mut cities = Vec::new();
    let mut lines = Vec::new();
    let mut name_index = NodeNameIndex::default();
    for row in rows {
        let city = city(&sheet, &row, columns)?;
        let index = name_index
            .get_or_insert(city.name.as_str(), row.line)
            .map_err(|error| sheet.cell_error(row.line, columns.name, error))?;
        if let Some(first) = lines.get(index).copied() {
            let name = city.name.to_string();
            let problem = Problem::ListedTwice { name, first };
            return Err(sheet.field_error(row.line, columns.name, problem));
        }
        lines.push(row.line);
        cities.push(city);
    }
    let used = [columns.name, columns.latitude, columns.longitude];
    let note = crate::interpretation_notes::other_columns(&sheet, header.as_ref(), &used);
    Ok((cities, note))
}

/// Fails if a comment line or title in the sheet declares a unit other than degrees.
fn check_degrees(sheet: &Sheet<'_>) -> Result<(), ReadError> {
    for note in sheet.notes() {
        if let Some((DirectiveKey::Unit, unit)) = note.stated()
            && !unit.to_lowercase().starts_with("deg")
        {
            let problem = SheetErrorKind::OddUnit {
                unit: excerpt(unit),
                column: excerpt(&note.text),
                known: ColumnMeaning::Latitude.units(),
            };
            return Err(sheet.error(note.line, problem).into());
        }
    }
    Ok(())
}

#[derive(Debug, Clone, Copy)]
struct CityColumns {
    name: usize,
    latitude: usize,
    longitude: usize,
    /// The expected number of cells in each row.
    width: usize,
}

impl CityColumns {
    const fn unnamed() -> Self {
        Self {
            name: 0,
            latitude: 1,
            longitude: 2,
            width: 3,
        }
    }

    /// Finds the columns by their headers.
    fn named(sheet: &Sheet<'_>, header: &HeaderRow) -> Result<Self, SheetErrorKind> {
        let all = header.all();
        for second in all.iter().filter(|column| is_degrees(column)) {
            let earlier = &all[..second.place];
            if let Some(first) = earlier.iter().find(|first| first.field == second.field) {
                return Err(SheetErrorKind::ColumnTwice {
                    column: second.text.clone(),
                    first: first.place + 1,
                });
            }
        }
        let others = all
            .iter()
            .filter(|column| !is_degrees(column) && !column.text.is_empty());
        let name = header
            .find(ColumnMeaning::Name)
            .or_else(|| others.min_by_key(|column| NameSource::classify(sheet, column)))
            .ok_or(SheetErrorKind::MissingColumn("name"))?;
        let latitude = coordinate_index(header, ColumnMeaning::Latitude)?;
        let longitude = coordinate_index(header, ColumnMeaning::Longitude)?;
        if let Some(unit) = header.find(ColumnMeaning::Unit) {
            return Err(SheetErrorKind::UnitColumn(unit.text.clone()));
        }
        Ok(Self {
            name: name.place,
            latitude,
            longitude,
            width: all.len(),
        })
    }
}

/// The kinds of columns that can name the cities if no header says `name`, the best first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum NameSource {
    DistinctTexts,
    Id,
    FirstColumn,
    RepeatedTexts,
    Remark,
    Numbers,
}

impl NameSource {
    fn classify(sheet: &Sheet<'_>, column: &ColumnHeader) -> Self {
        let cells: Vec<String> = sheet
            .rows()
            .skip(1)
            .map(|row| row.get(column.place).to_owned())
            .collect();
        let is_remark = column.field == Some(ColumnMeaning::Remark);
        let has_texts = !is_remark
            && cells
                .iter()
                .any(|cell| !is_number(cell) && !is_missing_value(cell));
        if has_texts && cells.iter().collect::<HashSet<_>>().len() == cells.len() {
            Self::DistinctTexts
        } else if is_remark && column.text.to_lowercase().ends_with("id") {
            Self::Id
        } else if column.place == 0 {
            Self::FirstColumn
        } else if has_texts {
            Self::RepeatedTexts
        } else if is_remark {
            Self::Remark
        } else {
            Self::Numbers
        }
    }
}

fn is_degrees(column: &ColumnHeader) -> bool {
    matches!(
        column.field,
        Some(ColumnMeaning::Latitude | ColumnMeaning::Longitude)
    )
}

/// Returns the index of the latitude or longitude column, checking its unit.
fn coordinate_index(header: &HeaderRow, meaning: ColumnMeaning) -> Result<usize, SheetErrorKind> {
    let column = header.need(meaning)?;
    column.unit_for(meaning).map(|_| column.place)
}

fn city(sheet: &Sheet<'_>, row: &Row, indices: CityColumns) -> Result<City, ReadError> {
    if row.len() != indices.width {
        return Err(sheet.width_error(row, "name,latitude,longitude"));
    }
    let name = row
        .get(indices.name)
        .parse::<NodeName>()
        .map_err(|problem| sheet.cell_error(row.line, indices.name, problem))?;
    let latitude = degrees(row.get(indices.latitude), sheet.numbers(), "latitude", 90)
        .map_err(|problem| sheet.field_error(row.line, indices.latitude, problem))?;
    let longitude = degrees(
        row.get(indices.longitude),
        sheet.numbers(),
        "longitude",
        180,
    )
    .map_err(|problem| sheet.field_error(row.line, indices.longitude, problem))?;
    Ok(City {
        name,
        latitude,
        longitude,
    })
}

fn degrees(
    text: &str,
    numbers: NumberFormatDetector,
    what: &'static str,
    limit: u8,
) -> Result<f64, Problem> {
    match numbers
        .plain(text)?
        .and_then(|plain| plain.parse::<f64>().ok())
    {
        Some(degrees) if degrees.abs() <= f64::from(limit) => Ok(degrees),
        Some(degrees) if degrees.abs() <= 180.0 => Err(Problem::Swapped(excerpt(text))),
        Some(degrees) if degrees.abs() <= 360.0 && what == "longitude" => {
            Err(Problem::FullCircle(excerpt(text)))
        }
        _ => Err(Problem::Coordinate {
            text: excerpt(text),
            what,
            limit,
        }),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_harness::messages::assert_message;

    fn europe() -> Vec<City> {
        let list = include_bytes!("../../../../../matrices/cities/europe-30.csv");
        parse_cities("europe-30.csv", list).unwrap().0
    }

    #[test]
    fn matches_known_distances() {
        let cities = europe();
        for (from, to, km, ms) in [
            ("Frankfurt", "Paris", 477.7, 13.43),
            ("London", "Dublin", 463.0, 13.14),
            ("Lisbon", "Helsinki", 3_360.5, 70.59),
            ("Vienna", "Bratislava", 55.3, 5.05),
        ] {
            let [from, to] = [from, to].map(|name| {
                cities
                    .iter()
                    .position(|city| city.name.as_str() == name)
                    .unwrap()
            });
            let distance = cities[from].distance_km(&cities[to]);
            assert!((distance - km).abs() < 0.05, "{distance} km, not {km}");
            let rtt = Cities::with_default_fit(&cities).round_trip(from, to, 0.0);
            assert_eq!(rtt, Rtt::from_millis_f64(ms).unwrap());
        }
    }

    #[test]
    fn european_cities_have_expected_mean_and_max_rtt() {
        let cities = europe();
        let matrix = Cities::with_default_fit(&cities).generate().unwrap();
        let trips: Vec<f64> = matrix
            .paths()
            .map(|(from, to)| matrix.round_trip(from, to).as_millis_f64())
            .collect();
        let mean = trips.iter().sum::<f64>() / trips.len() as f64;
        assert!((mean - 27.55).abs() < 0.005, "{mean}");
        assert!((trips.iter().fold(0.0f64, |a, b| a.max(*b)) - 70.59).abs() < 1e-9);
    }

    fn city_at(latitude: f64, longitude: f64) -> City {
        City {
            name: NodeName::numbered(1),
            latitude,
            longitude,
        }
    }

    #[test]
    fn distances_match_exact_formulas() {
        let quarter = std::f64::consts::FRAC_PI_2 * EARTH_RADIUS_KM;
        for (from, to, expected) in [
            (city_at(0.0, 0.0), city_at(0.0, 90.0), quarter),
            (city_at(0.0, 0.0), city_at(90.0, 17.0), quarter),
            (city_at(45.0, 10.0), city_at(-45.0, -170.0), 2.0 * quarter),
            (city_at(0.0, 179.5), city_at(0.0, -179.5), quarter / 90.0),
            (city_at(50.0, 8.0), city_at(50.0, 8.0), 0.0),
        ] {
            let km = from.distance_km(&to);
            assert!((km - expected).abs() < 1e-6 * quarter, "{from:?} {to:?}");
            assert!((km - to.distance_km(&from)).abs() < 1e-9);
        }
    }

    #[test]
    fn noise_has_given_deviation_and_respects_minimum_rtt() {
        let cities = europe();
        let quiet = Cities::with_default_fit(&cities);
        let noisy = Cities {
            noise: Rtt::from_millis(2),
            seed: 3,
            ..quiet
        };
        let a = quiet.generate().unwrap();
        let b = noisy.generate().unwrap();
        let mut squares = Vec::new();
        for (from, to) in a.paths().filter(|(from, to)| from < to) {
            let stray = b.round_trip(from, to).deviation(a.round_trip(from, to));
            squares.push(stray.as_millis_f64().powi(2));
        }
        let deviation = (squares.iter().sum::<f64>() / squares.len() as f64).sqrt();
        assert!((1.7..2.3).contains(&deviation), "{deviation}");
        assert_eq!(noisy.generate(), noisy.generate());
        let wild = Cities {
            noise: Rtt::from_millis(100),
            ..noisy
        };
        let wild = wild.generate().unwrap();
        let mut trips = wild.paths().map(|(from, to)| wild.round_trip(from, to));
        assert!(trips.all(|trip| trip >= Rtt::from_millis(1)));
    }

    #[test]
    fn finds_columns_by_header() {
        for text in [
            "Paris,48.8566,2.3522\nOslo,59.9139,10.7522\n",
            "ort,breite,laenge\nParis,48.8566,2.3522\nOslo,59.9139,10.7522\n",
            "provider,site,länge,breite\nx,Paris,2.3522,48.8566\nx,Oslo,10.7522,59.9139\n",
            "name,longitude,latitude\nParis,2.3522,48.8566\nOslo,10.7522,59.9139\n",
            "lat,lon,loc\n48.8566,2.3522,Paris\n59.9139,10.7522,Oslo\n",
            ",city,country,lng,lat\n0,Paris,France,2.3522,48.8566\n1,Oslo,Norway,10.7522,59.9139\n",
            "sep=;\nCity;Latitude;Longitude;\n;;;\nParis;48,8566;2,3522;\nOslo;59,9139;10,7522;\n",
        ] {
            let (cities, _) = parse_cities("c.csv", text.as_bytes()).unwrap();
            let found: Vec<String> = cities
                .iter()
                .map(|city| format!("{} {} {}", city.name, city.latitude, city.longitude))
                .collect();
            assert_eq!(
                found,
                ["Paris 48.8566 2.3522", "Oslo 59.9139 10.7522"],
                "{text}"
            );
        }
    }

    #[test]
    fn rejects_empty_city_list() {
        assert_eq!(
            Cities::with_default_fit(&[])
                .generate()
                .unwrap_err()
                .to_string(),
            "cannot generate 0 nodes (the list of cities); a matrix needs between 2 and 8192"
        );
    }

    #[test]
    fn city_list_errors_include_location() {
        for case in [
            "a,1\n => c.csv:1: the line has 2 fields; expected `name,latitude,longitude`",
            "name,lat,lon\na,north,1\n => c.csv:2: column 2: `north` is not a latitude; write decimal degrees from -90 \
             to 90",
            "# c\na,1,181\n => c.csv:2: column 3: `181` is more than 180° east; … subtract 360 from those above 180",
            "a,2.3,48.8\nb,139.7,35.7\n => c.csv:2: column 2: `139.7` is not a latitude (-90 to 90); if longitudes come first, add the header line `name,longitude,latitude`",
            "a,1,1810\n => c.csv:1: column 3: `1810` is not a longitude; write decimal degrees from -180 to 180",
            "name,lat\na,1\n => c.csv:1: the line has 2 fields; expected `name,latitude,longitude`",
            "name,lat,height\na,1,2\n => c.csv:1: missing column `longitude` … add it, and name",
            "city,x,y\nParis,2.3522,48.8566\n => c.csv:1: missing column `latitude` … add it, and name",
            "name,lat,lon,latitude\na,1,2,1\n => c.csv:1: column `latitude` means the same as column 2; remove one",
            "Paris,1,1\nparis,1,1\n => c.csv:2: column 1: node name `paris` is too similar to `Paris` in line 1 … spell both the same",
            "a,nan,1\n => c.csv:1: column 2: `nan` is not a latitude; write decimal degrees from -90 to 90",
            "a,1,1\nb,1,1\na,2,2\n => c.csv:3: column 1: `a` … line 1; remove one",
            " ,1,1\n => c.csv:1: column 1: a node name is empty; enter a valid name",
        ] {
            let (text, message) = case.split_once(" => ").unwrap();
            let error = parse_cities("c.csv", text.as_bytes()).unwrap_err();
            assert_message(&error.to_string(), message);
        }
    }

    #[test]
    fn names_come_from_the_column_that_identifies_cities() {
        for text in [
            "id,lat,lon,population\nparis,48,2,2100000\ntokyo,35,139,14000000\n",
            "population,lat,lon,id\n2100000,48,2,paris\n14000000,35,139,tokyo\n",
            "id,lat,lon,tier\nparis,48,2,edge\ntokyo,35,139,edge\n",
            "id,elevation,town,lat,lon\n1,35,paris,48,2\n2,40,tokyo,35,139\n",
        ] {
            let (cities, _) = parse_cities("c.csv", text.as_bytes()).unwrap();
            let names: Vec<&str> = cities.iter().map(|city| city.name.as_str()).collect();
            assert_eq!(names, ["paris", "tokyo"], "{text}");
        }
    }
}
