//! The log of a running server, without its HTTP API.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::time::SystemTime;

use ecconfigd_base::layout::Layout;
use ecconfigd_changes::ConfigStore;
use ecconfigd_tls::{KeyId, Names, ServerTls, ensure};
use tokio::runtime::Runtime;
use tokio_rustls::TlsAcceptor;

use crate::{Log, LogConfig};

pub struct LogServer {
    pub log: Arc<Log>,
    pub store: Arc<ConfigStore>,
    pub runtime: Runtime,
}

pub fn tls(root: &Path) -> Arc<ServerTls> {
    let names = Names::for_machine("mgr.example.com").unwrap();
    Arc::new(ServerTls::new(ensure(root, &names, SystemTime::now()).unwrap().0).unwrap())
}

impl LogServer {
    pub fn start(root: &Path, name: &str) -> Self {
        let layout = Layout::new(root);
        [layout.repositories(), layout.spool()]
            .iter()
            .for_each(|dir| fs::create_dir_all(dir).unwrap());
        let store = Arc::new(ConfigStore::open(layout.repositories()).unwrap());
        let runtime = Runtime::new().unwrap();
        let config = LogConfig {
            layout,
            store: store.clone(),
            tls: tls(root),
            runtime: runtime.handle().clone(),
            is_witness: false,
            is_read_replica: false,
            has_lost_log: false,
            port: Arc::new(AtomicU16::new(0)),
        };
        Self { log: Arc::new(Log::start(config, name.into()).unwrap()), store, runtime }
    }

    pub fn serve_members(&self, listener: TcpListener) {
        let log = self.log.clone();
        listener.set_nonblocking(true).unwrap();
        self.runtime.spawn(async move {
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            while let Ok((stream, from)) = listener.accept().await {
                let log = log.clone();
                tokio::spawn(async move {
                    let Ok(stream) = TlsAcceptor::from(log.tls()).accept(stream).await else {
                        return;
                    };
                    let key = KeyId::of(&stream.get_ref().1.peer_certificates().unwrap()[0]);
                    log.serve(stream, key.unwrap(), from.ip()).await;
                });
            }
        });
    }
}
