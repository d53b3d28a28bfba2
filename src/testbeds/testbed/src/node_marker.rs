//! Tells a process that it runs on a node, even if a tool such as tox has cleared its environment.
//!
//! The alias of each node's loopback interface holds the path of the lab's folder.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{LinkAttribute, LinkMessage};

use longhaul_tc::netlink::Connection;

const PREFIX: &str = "longhaul:";

/// Only this interface counts, as the aliases of the backends' devices have the same prefix.
const LOOPBACK_INDEX: u32 = 1;

/// The kernel's limit for an alias, with its terminator.
const MAX_BYTES: usize = 255;

pub fn marker(folder: &Path) -> LinkAttribute {
    let absolute = std::path::absolute(folder)
        .ok()
        .filter(|path| PREFIX.len() + path.as_os_str().len() < MAX_BYTES);
    LinkAttribute::IfAlias(format!(
        "{PREFIX}{}",
        absolute.as_deref().unwrap_or(folder).display()
    ))
}

/// Returns the folder of the lab on whose node this process was started. The first call decides,
/// and comes before the process can enter any node.
pub(super) fn enclosing_folder() -> Option<&'static Path> {
    static FOLDER: OnceLock<Option<PathBuf>> = OnceLock::new();
    FOLDER.get_or_init(read).as_deref()
}

/// Returns the name of the lab on whose node this process was started.
pub fn enclosing_lab() -> Option<&'static str> {
    enclosing_folder()?.file_name()?.to_str()
}

fn read() -> Option<PathBuf> {
    let request = RouteNetlinkMessage::GetLink(LinkMessage::default());
    Connection::open()
        .ok()?
        .dump(&request)
        .ok()?
        .iter()
        .find_map(|message| {
            let RouteNetlinkMessage::NewLink(link) = message else {
                return None;
            };
            if link.header.index != LOOPBACK_INDEX {
                return None;
            }
            link.attributes
                .iter()
                .find_map(|attribute| match attribute {
                    LinkAttribute::IfAlias(alias) => alias.strip_prefix(PREFIX).map(PathBuf::from),
                    _ => None,
                })
        })
}
