//! Plugs the feature into the manager.

use skep_async_trait::async_trait;
use skep_manager::support::LeaderPart;
use skep_manager::support::{AuthPorts, readers};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Reference, Sessions, Term, WriteHooks};
use skep_objects::problems::{Problem, Subject};
use skep_objects::swarmkit::{Service, Task};
use skep_rpc::skep_v1::certificates_server::CertificatesServer;
use skep_rpc::skep_v1::front_server::FrontServer as FrontGrpc;
use skep_rpc::skep_v1::routing_server::RoutingServer as RoutingGrpc;
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Store, StoreObject as _, Tx, TxError, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tonic::service::RoutesBuilder;

use crate::acme::StoredAccount;
use crate::attempts::Attempt;
use crate::budget::Budget;
use crate::closed_ports::ClosedPorts;
use crate::commands::CertificateServer;
use crate::containers::NodeContainers;
use crate::derived::DomainOwner;
use crate::maintenance::{self, Maintenance};
use crate::private_ca::PrivateCa;
use crate::removed_traefik::RemovedTraefik;
use crate::routing_commands::RoutingServer;
use crate::server::{FrontServer, FrontStates};
use crate::stored::StoredCertificate;
use crate::web::HttpProxy;
use crate::{certify, expiry, inputs, report, secrets};

/// Builds the route table from labels, obtains certificates, and sends both to the nodes.
#[derive(Debug)]
pub struct ProxyLeader(LeaderPart<FrontStates>, HttpProxy);

impl ProxyLeader {
    pub fn new(http_proxy: HttpProxy) -> Self {
        Self(LeaderPart::new("certificates of services"), http_proxy)
    }
}

#[async_trait]
impl LeaderService for ProxyLeader {
    fn name(&self) -> &'static str {
        "routes and certificates"
    }

    fn add_routes(&self, routes: &mut RoutesBuilder, sessions: &Sessions) {
        // An acme.json has some 10 kB for each certificate.
        routes.add_service(
            CertificatesServer::new(CertificateServer(self.0.clone()))
                .max_decoding_message_size(32 << 20),
        );
        routes.add_service(RoutingGrpc::new(RoutingServer(self.0.clone())));
        routes.add_service(FrontGrpc::new(FrontServer::new(
            self.0.clone(),
            sessions.clone(),
        )));
    }

    fn begin_term(&self, store: &Store) {
        self.0
            .set(Some(FrontStates::new(store.clone(), Some(self.1.clone()))));
    }

    fn end_term(&self) {
        self.0.set(None);
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        certify::run(term.store.clone(), self.0.get()?, status, term.stop.clone()).await;
        Ok(())
    }
}

impl WriteHooks for ProxyLeader {
    fn on_service_removal(&self, tx: &mut Tx, service: &Service) -> Result<(), TxError> {
        // A record that cannot be decoded stays for the doctor.
        let maintenance = Maintenance::name_of(&service.id);
        if Maintenance::get(tx, &maintenance).is_ok() {
            Maintenance::remove_named(tx, &maintenance)?;
        }
        inputs::keep_traefik_settings(tx, service)
    }

    fn on_swarm_update(&self, tx: &mut Tx) -> Result<(), TxError> {
        match readers(tx).reads_traefik {
            true => Ok(()),
            false => RemovedTraefik::forget(tx, |_| true),
        }
    }

    fn references(&self, view: &View) -> Vec<Reference> {
        crate::references::all(view)
    }
}

impl ReadHooks for ProxyLeader {
    fn task_warning(&self, task: &Task) -> Option<String> {
        self.0.get().ok()?.problem(&task.service_id)
    }
}

impl Diagnostics for ProxyLeader {
    fn problems(&self, view: &View) -> Vec<Problem> {
        let problem = |(id, why): (String, String)| {
            if id.starts_with(skep_routes::RoutedContainer::ID_PREFIX) {
                return Some(Problem {
                    check: "services".to_owned(),
                    text: format!("The {id} is not routed as its labels specify"),
                    source: id,
                    why,
                    ..Problem::default()
                });
            }
            let name = view.service(&id)?.name();
            Some(Problem {
                check: "services".to_owned(),
                source: "routes".to_owned(),
                text: format!("{name} is not routed as its labels specify"),
                why,
                advice: format!("to see its domains: `skep service inspect --pretty {name}`"),
                about: vec![Subject::new("services", &id, name)],
                ..Problem::default()
            })
        };
        report::problems(view)
            .into_iter()
            .filter_map(problem)
            .chain(expiry::problems(view))
            .chain(secrets::problems(view))
            .chain(crate::ca::problem(view))
            .chain(maintenance::reminders(view))
            .collect()
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        [
            StoredCertificate::unreadable(view),
            Attempt::unreadable(view),
            StoredAccount::unreadable(view),
            Budget::unreadable(view),
            ClosedPorts::unreadable(view),
            RemovedTraefik::unreadable(view),
            AuthPorts::unreadable(view),
            DomainOwner::unreadable(view),
            NodeContainers::unreadable(view),
            PrivateCa::unreadable(view),
            Maintenance::unreadable(view),
            inputs::unreadable_settings(view),
        ]
        .concat()
    }
}
