//! The steps before a job starts anything: finding its program, and the regions of its members.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::CiError;
use longhaul_core::topology::NameError;
use longhaul_network::intended::LookupNode;
use longhaul_testbed::port::node_matching::NO_REGION;

/// Fails if the program does not exist, so that nothing is started needlessly.
pub fn check_program(program: &Path) -> Result<(), CiError> {
    let exists = if program.components().count() > 1 {
        if program
            .metadata()
            .is_ok_and(|file| file.mode() & 0o111 == 0)
        {
            return Err(CiError::NotExecutable(program.to_owned()));
        }
        program.exists()
    } else {
        std::env::var_os("PATH").is_none_or(|path| {
            std::env::split_paths(&path).any(|folder| folder.join(program).exists())
        })
    };
    if !exists {
        return Err(CiError::NoSuchProgram(program.to_owned()));
    }
    Ok(())
}

/// Gives `default_region` to the services without a region. Returns all members whose regions need
/// delays: the services, this machine, and a stand-in for the containers that the test starts.
pub fn assign_regions(
    services: &mut [LookupNode],
    host_region: Option<&str>,
    default_region: Option<&str>,
) -> Result<Vec<LookupNode>, NameError> {
    for service in services
        .iter_mut()
        .filter(|service| service.region.is_none())
    {
        service.region = default_region.map(str::to_owned);
    }
    let mut members = services.to_vec();
    if let Some(region) = host_region.filter(|region| *region != NO_REGION) {
        members.push(member("host", Some(region))?);
    }
    // The containers that the test starts may have this region even if no service has it.
    if let Some(region) = default_region.filter(|region| *region != NO_REGION)
        && members
            .iter()
            .all(|node| node.region.as_deref() != Some(region))
    {
        members.push(member("default-region", Some(region))?);
    }
    Ok(members)
}

fn member(name: &str, region: Option<&str>) -> Result<LookupNode, NameError> {
    Ok(LookupNode {
        name: name.parse()?,
        service: None,
        region: region.map(str::to_owned),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unlabelled_services_get_the_default_region() -> Result<(), NameError> {
        let mut services = [member("db", Some("eu"))?, member("web", None)?];
        let nodes = assign_regions(&mut services, None, Some("us"))?;
        assert_eq!(
            services,
            [member("db", Some("eu"))?, member("web", Some("us"))?]
        );
        assert_eq!(nodes, services);
        Ok(())
    }

    #[test]
    fn regions_without_services_get_a_member() -> Result<(), NameError> {
        assert_eq!(
            assign_regions(&mut [], Some("eu"), Some("us"))?,
            [
                member("host", Some("eu"))?,
                member("default-region", Some("us"))?
            ]
        );
        assert_eq!(
            assign_regions(&mut [], Some(NO_REGION), Some(NO_REGION))?,
            []
        );
        Ok(())
    }
}
