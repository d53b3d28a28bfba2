//! An nftables table that masquerades the packets that leave a lab.

use std::io;

use longhaul_tc::nftables::{Hook, Rule, Table, TableEdit, TableFamily, TableLifetime};

const CHAIN: &str = "out";

/// Masquerades packets whose IPv4 source address starts with the bytes `source`, in the calling
/// thread's network namespace.
pub fn masquerade(name: &str, source: &[u8], lifetime: TableLifetime) -> io::Result<Table> {
    let table = Table::open(TableFamily::Ipv4, name)?;
    table.commit(&[
        TableEdit::AddTable(lifetime),
        TableEdit::AddChain(CHAIN, Some(Hook::SourceNat)),
        TableEdit::AddRule(CHAIN, Rule::default().ipv4_source(source).masquerade()),
    ])?;
    Ok(table)
}
