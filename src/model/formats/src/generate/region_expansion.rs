//! [`Spread`]: expands a table of delays between regions into a matrix with several nodes per
//! region.

use super::GenerateError;
use crate::error::SheetErrorExt;
use crate::{Problem, ReadError, RegionTable, interpretation_notes};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_matrix::DelayMatrix;
use longhaul_sheet::{ColumnMeaning, HeaderRow, NodeNameIndex, Row, Sheet};

/// An assignment of nodes to the regions of a delay table. Each path gets the delay between its
/// endpoints' regions.
#[derive(Debug, Clone)]
pub struct Spread<'a> {
    pub table: &'a RegionTable,
    /// Each node and its region.
    pub nodes: Vec<(NodeName, NodeIndex)>,
    /// The one-way delay within a region; `None` to use the table's diagonal.
    pub within: Option<Delay>,
}

impl<'a> Spread<'a> {
    /// Puts the same number of nodes into each region, called `paris-n1`, `paris-n2` and so on.
    pub fn evenly(
        table: &'a RegionTable,
        nodes_each: usize,
        within: Option<Delay>,
    ) -> Result<Self, GenerateError> {
        let nodes = table.names.len().saturating_mul(nodes_each);
        let what = format!("{} regions with {nodes_each} nodes each", table.names.len());
        GenerateError::check_nodes(nodes, what)?;
        let mut nodes = Vec::with_capacity(nodes);
        for (region, name) in table.names.iter().enumerate() {
            for number in 1..=nodes_each {
                nodes.push((format!("{name}-n{number}").parse()?, region));
            }
        }
        Ok(Self {
            table,
            nodes,
            within,
        })
    }

    /// Reads the nodes from `name,region` lines, with or without a header. `file` is the name used
    /// in errors. Also returns a note that lists the unused columns.
    pub fn listed(
        table: &'a RegionTable,
        file: &str,
        bytes: &[u8],
        within: Option<Delay>,
    ) -> Result<(Self, Option<String>), ReadError> {
        let sheet = Sheet::parse(file, bytes)?;
        let mut rows = sheet.rows().peekable();
        let mut name = 0;
        let mut region = 1;
        let mut header = None;
        if let Some(header_row) = rows.peek().and_then(HeaderRow::from_row)
            && let Some(first) = header_row.find(ColumnMeaning::Name)
            && let Some(second) = header_row.find(ColumnMeaning::Region)
        {
            name = first.place;
            region = second.place;
            header = rows.next();
        }
        let mut name_index = NodeNameIndex::default();
        let mut nodes = Vec::new();
        for row in rows {
            if row.len() < 2 {
                return Err(sheet.width_error(&row, "name,region"));
            }
            let home = Self::region(table, &row, region)
                .map_err(|problem| sheet.field_error(row.line, region, problem))?;
            let index = name_index
                .get_or_insert(row.get(name), row.line)
                .map_err(|problem| sheet.field_error(row.line, name, problem))?;
            if index != nodes.len() {
                let twice = Problem::NodeTwice(row.get(name).to_owned());
                return Err(sheet.field_error(row.line, name, twice));
            }
            nodes.push((name_index.names()[index].clone(), home));
        }
        let spread = Self {
            table,
            nodes,
            within,
        };
        let note = interpretation_notes::other_columns(&sheet, header.as_ref(), &[name, region]);
        Ok((spread, note))
    }

    fn region(table: &RegionTable, row: &Row, index: usize) -> Result<NodeIndex, Problem> {
        let name: NodeName = row.get(index).parse()?;
        let known = table.names.iter().position(|known| *known == name);
        known.ok_or_else(|| Problem::UnknownRegion(name.to_string()))
    }

    pub fn generate(&self) -> Result<DelayMatrix, GenerateError> {
        let n = self.nodes.len();
        GenerateError::check_nodes(n, "the nodes of the regions")?;
        GenerateError::check_longest(self.within.unwrap_or_default(), "--local-delay")?;
        let mut delays = Vec::with_capacity(n * n);
        for from in 0..n {
            for to in 0..n {
                delays.push(if from == to {
                    Delay::ZERO
                } else {
                    self.delay(from, to)?
                });
            }
        }
        let names = self.nodes.iter().map(|(name, _)| name.clone());
        let mut matrix = DelayMatrix::new(names.collect(), delays)?;
        matrix.metadata = self.table.metadata.clone();
        matrix.metadata.comments.extend(self.table.fill_comment());
        for note in &self.table.notes {
            matrix.remark(note.clone());
        }
        Ok(matrix)
    }

    fn delay(&self, from: NodeIndex, to: NodeIndex) -> Result<Delay, GenerateError> {
        let (_, region) = self.nodes[from];
        let (_, other) = self.nodes[to];
        if region != other {
            return Ok(self.table.delay(region, other));
        }
        let own = self.table.within(region).filter(|own| *own > Delay::ZERO);
        self.within
            .or(own)
            .ok_or_else(|| GenerateError::Within(self.table.names[region].to_string()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{ReadOptions, RttSplit};

    fn table(text: &str) -> RegionTable {
        let options = ReadOptions {
            split_rtt: Some(RttSplit::Halves),
            ..ReadOptions::default()
        };
        RegionTable::parse("t.csv", text.as_bytes(), options).unwrap()
    }

    #[test]
    fn nodes_inherit_region_delays() {
        let table = table(",paris,oslo\nparis,1,40\noslo,50,3\n");
        let even = Spread::evenly(&table, 2, None).unwrap().generate().unwrap();
        let names: Vec<&str> = even.names().iter().map(NodeName::as_str).collect();
        assert_eq!(names, ["paris-n1", "paris-n2", "oslo-n1", "oslo-n2"]);
        assert_eq!(
            even.millis(),
            [
                0.0, 0.5, 20.0, 20.0, 0.5, 0.0, 20.0, 20.0, 25.0, 25.0, 0.0, 1.5, 25.0, 25.0, 1.5,
                0.0
            ]
        );
        let list = b"region;host\noslo;web\nparis;db\noslo;cache\n";
        let (listed, _) =
            Spread::listed(&table, "n.csv", list, Some(Delay::from_millis(2))).unwrap();
        let from_web = &listed.generate().unwrap().millis()[..3];
        assert_eq!(from_web, [0.0, 25.0, 2.0]);
    }

    #[test]
    fn reports_missing_and_invalid_entries() {
        let table = table(",paris,oslo\nparis,,40\noslo,50,\n");
        let spread = Spread::evenly(&table, 2, None).unwrap();
        assert_eq!(
            spread.generate().unwrap_err().to_string(),
            "the table has no delay within region `paris`; set one with an option such as `--local-delay 0.7ms`"
        );
        for case in [
            "a,paris\nb,rome\n => n.csv:2: column 2: the table has no region `rome`; use one of its region names",
            "a,paris\na,oslo\n => n.csv:2: column 1: node `a` already appears above; remove one of them",
            "a\nb\n => n.csv:1: the line has 1 fields; expected `name,region`",
        ] {
            let (list, message) = case.split_once(" => ").unwrap();
            let error = Spread::listed(&table, "n.csv", list.as_bytes(), None).unwrap_err();
            assert_eq!(error.to_string(), message);
        }
    }
}
