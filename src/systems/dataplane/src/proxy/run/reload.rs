//! Reloads the proxy's configuration while it keeps serving requests.

use std::sync::Arc;

use tokio::task::{JoinHandle, spawn_blocking};

use super::{
    InstanceList, MaintenanceTask, ProxyConfig, RoutingTable, instances, load, report_failures,
    routes,
};

/// A reloaded configuration and the services built from it. Any external balancing programs have
/// already started or failed.
pub(super) struct ReloadedConfig {
    config: ProxyConfig,
    list: InstanceList,
    routes: RoutingTable,
}

/// Waits until a pending reload has built its services. Never completes if none is pending.
pub(super) async fn loaded(loading: &mut Option<JoinHandle<ReloadedConfig>>) -> ReloadedConfig {
    if let Some(handle) = loading {
        let loaded = handle.await;
        *loading = None;
        if let Ok(loaded) = loaded {
            return loaded;
        }
    }
    std::future::pending().await
}

impl MaintenanceTask {
    /// Starts reloading the configuration; an invalid file leaves the current one in effect. The
    /// services are built on a blocking thread, as external balancing programs take time to start.
    pub(super) fn load(&self) -> Option<JoinHandle<ReloadedConfig>> {
        let (mut config, list) = match load(&self.path) {
            Ok(loaded) => loaded,
            Err(error) => {
                (self.warn)(&format!("{error}; keeping the previous configuration"));
                return None;
            }
        };
        config.seed = config.seed.or(self.config.seed);
        let before = self.proxy.routes();
        let metrics = Arc::clone(&self.proxy.metrics);
        Some(spawn_blocking(move || ReloadedConfig {
            routes: routes(&config, &before.services, &metrics),
            config,
            list,
        }))
    }

    /// Applies a reloaded configuration.
    pub(super) fn reload(&mut self, loaded: ReloadedConfig) {
        let ReloadedConfig {
            config,
            list,
            routes,
        } = loaded;
        let started = &self.config;
        let in_force = ProxyConfig {
            listen: started.listen,
            admin: started.admin.clone(),
            instances: started.instances.clone(),
            access_log: started.access_log.clone(),
            probes: started.probes,
            ..config.clone()
        };
        if in_force != config {
            let message = "changes to listen, admin, instances, accessLog and probes take effect \
                only after the proxy is restarted";
            (self.warn)(message);
        }
        let before = self.proxy.routes();
        for (name, service) in &routes.services {
            let before = before.services.get(name);
            if let Some(before) = before.filter(|before| !Arc::ptr_eq(before, service)) {
                service.inherit(before);
            }
        }
        report_failures(&routes, self.warn);
        self.proxy.set_routes(routes);
        self.config = in_force;
        // The instance file may have changed meanwhile.
        self.instances = instances(&self.config).unwrap_or(list);
        self.next_maintenance.clear();
        self.sync_instances();
    }
}
