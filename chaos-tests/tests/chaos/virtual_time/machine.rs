//! The surroundings of one node from its start to its end: runtime, disk and network.
use std::cell::RefCell;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, Once};

use actix::{System, SystemRunner};
use async_trait::async_trait;
use chitchat::transport::{Socket, Transport};
use tokio::io::DuplexStream;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{SetOnce, mpsc};
use trine_actors::host::virtual_host::CLOCK_ERROR_MS;
use trine_actors::{ClusterConfig, VirtualHost};
use trine_chaos_tests::nemesis::checker::Broken;
use trine_raft::Bugs;
use trine_raft::virtual_time::Pipes;
use trine_store::wal::sim::{Stepper, open_dir};
use trine_store::wal::{OnFatal, RecoveryReport, Wal, WalConfig};

use super::Network;

/// Small segments are made quickly, and a short test fills several.
const SEGMENT_BYTES: u64 = 64 << 10;

thread_local! {
    /// The machine whose code this thread runs now.
    static CURRENT: RefCell<Option<Arc<Machine>>> = const { RefCell::new(None) };
}

#[derive(Debug)]
pub(super) struct Machine {
    pub(super) name: String,
    ip: IpAddr,
    network: Network,
    pub(super) bugs: Bugs,
    pub(super) booted: SetOnce<(Handle, System)>,
    wal: Mutex<Option<Stepper>>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) is_off: bool,
    pub(super) is_paused: bool,
    pub(super) is_disk_stalled: bool,
    /// Time by which the wall clock is ahead.
    pub(super) clock_error_ms: i64,
    /// Panics of the node's tasks, and its exit.
    pub(super) failures: Vec<Broken>,
}

impl Machine {
    pub(super) fn new(network: Network, config: &ClusterConfig, bugs: Bugs) -> Self {
        let (name, ip) = (config.node_name.clone(), config.rpc_listen.ip());
        Self { name, ip, network, bugs, booted: SetOnce::new(), wal: Mutex::default(), state: Mutex::default() }
    }

    pub(super) fn current() -> Option<Arc<Self>> {
        CURRENT.with_borrow(Clone::clone)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(super) fn is_off(&self) -> bool {
        self.state().is_off
    }

    /// Makes the runtime.
    pub(super) fn boot(self: &Arc<Self>, mut builder: Builder) -> SystemRunner {
        static HOOK: Once = Once::new();
        HOOK.call_once(record_panics);
        CLOCK_ERROR_MS.get_or_init(|| clock_error_ms as fn() -> i64);
        let machine = Arc::downgrade(self);
        builder.on_thread_start(move || CURRENT.set(machine.upgrade()));
        let runner = System::with_tokio_rt(|| builder.build().unwrap());
        self.booted.set((runner.runtime().tokio_runtime().handle().clone(), System::current())).unwrap();
        runner
    }

    /// Syncs the writes of the last tick, and runs the node's tasks until `tick` ends.
    pub(super) fn step(self: &Arc<Self>, runner: &SystemRunner, tick: impl Future<Output = ()>) {
        let State { is_paused: false, is_disk_stalled, .. } = *self.state() else { return };
        CURRENT.set(Some(self.clone()));
        runner.block_on(async {
            if !is_disk_stalled && let Some(wal) = &mut *self.wal.lock().unwrap() {
                wal.step();
            }
            tick.await;
        });
        CURRENT.set(None);
    }

    /// Ends all tasks. The write-ahead log loses the writes that it has not synced.
    pub(super) fn shut_down(&self, runner: SystemRunner) {
        // An actor is polled once more when it is dropped, and needs its runtime for that.
        let _entered = self.booted.get().unwrap().0.enter();
        drop(runner);
        *self.wal.lock().unwrap() = None;
    }
}

fn clock_error_ms() -> i64 {
    Machine::current().map_or(0, |machine| machine.state().clock_error_ms)
}

/// Tokio catches the panic of a task, so only a hook sees all of them.
fn record_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if let Some(machine) = Machine::current() {
            machine.state().failures.push(Broken::Panicked { message: panic.to_string() });
        }
        print(panic);
    }));
}

impl VirtualHost for Machine {
    fn listen(&self, address: SocketAddr) -> mpsc::Receiver<DuplexStream> {
        self.network.listen(address)
    }

    fn open_wal(&self, dir: &Path, config: WalConfig) -> io::Result<(Wal, RecoveryReport)> {
        let on_fatal = OnFatal::new(|error| panic!("the write-ahead log failed: {error}"));
        let (wal, stepper, report) = open_dir(dir, WalConfig { segment_bytes: SEGMENT_BYTES, on_fatal, ..config })?;
        *self.wal.lock().unwrap() = Some(stepper);
        Ok((wal, report))
    }

    fn system(&self) -> System {
        self.booted.get().unwrap().1.clone()
    }

    fn bugs(&self) -> Bugs {
        self.bugs.clone()
    }

    fn exit(&self, status: i32) -> ! {
        self.state().failures.push(Broken::Ended { status: format!("exit status {status}") });
        self.state().is_off = true;
        std::panic::resume_unwind(Box::new("the node has ended"))
    }
}

#[async_trait]
impl Pipes for Machine {
    async fn connect(&self, address: &str) -> io::Result<DuplexStream> {
        self.network.connect(self.ip, address.parse().map_err(io::Error::other)?).await
    }
}

#[async_trait]
impl Transport for Machine {
    async fn open(&self, address: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        Ok(Box::new(self.network.bind(address)))
    }
}
