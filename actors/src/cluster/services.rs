//! The services of a node. Each one owns its state; the reconciler and the background tasks start with the boot.
use std::sync::Arc;
use std::time::Duration;

use trine_collect::scrape::Scraper;

use crate::backup_jobs::Archiver;
use crate::context::NodeContext;
use crate::context::registers::ClusterRegisters;
use crate::forward::Forwarder;
use crate::ingest::generator::Generators;
use crate::ingest::limits::Limits;
use crate::ingest::router::{Haste, Router};
use crate::ingest::spread::Spreader;
use crate::integrity::ledger::NodeLedger;
use crate::integrity::scrub::Scrubber;
use crate::jobs::{Board, Job};
use crate::keep::Copier;
use crate::kubernetes_events::SharedSink;
use crate::reconciler;
use crate::reconciler::salvage::Salvage;
use crate::retention::size_limits::SizeLimits;
use crate::ruler::Ruler;
use crate::scatter::ClusterScatter;
use crate::scraper::ClusterEnv;
use crate::shard::{Expiry, HotStreams, Merges, NewBlocks, Room};
use crate::tier::Keeper;

pub(crate) struct Services {
    pub(super) jobs: Arc<Board>,
    pub(super) router: Router,
    pub(super) registers: ClusterRegisters,
    pub(super) scatter: ClusterScatter,
    pub(super) spreader: Arc<Spreader>,
    pub(super) scrubber: Arc<Scrubber>,
    pub(super) ledger: Arc<NodeLedger>,
    pub(super) reconciler: Arc<reconciler::Counts>,
    /// Retention and time that leaders expire facts by.
    pub(super) expiry: Arc<Expiry>,
    /// Oldest times that all nodes have room for.
    pub(super) room: Arc<Room>,
    pub(super) size_limits: Arc<SizeLimits>,
    /// Bounds how much is compacted at a time.
    pub(super) merges: Arc<Merges>,
    pub(super) new_blocks: Arc<NewBlocks>,
    pub(super) ruler: Arc<Ruler>,
    pub(super) copier: Arc<Copier>,
    pub(super) scraper: Arc<Scraper<ClusterEnv>>,
    pub(super) forwarder: Arc<Forwarder>,
    pub(super) limits: Arc<Limits>,
    pub(super) generators: Arc<Generators>,
    pub(super) archiver: Arc<Archiver>,
    pub(super) salvage: Arc<Salvage>,
    pub(super) tier: Arc<Keeper>,
    pub(super) event_sink: SharedSink,
}

impl Services {
    /// Writes metrics from traces for as long as the node runs. Their samples count as received by this node.
    pub(super) async fn generate(self: Arc<Self>, job: Job) {
        let services = &*self;
        let write = |parts: Vec<(u32, bytes::Bytes)>| async move {
            let on_their_way = services.ledger.intake.begin(parts.iter().map(|(_, part)| part));
            let outcomes = services.router.write(parts, Haste::AtOnce).await?;
            on_their_way.acknowledge(&outcomes);
            Ok(outcomes)
        };
        self.generators.run(job, write).await;
    }

    pub(super) fn new(context: &Arc<NodeContext>) -> Self {
        let config = &context.config;
        let hot = Arc::new(HotStreams::new(Duration::from_millis(config.spread_after_ms)));
        let limits = Arc::new(Limits::new(context.clone()));
        let generators = Arc::new(Generators::new(context.clone()));
        let router = Router::new(context.clone(), hot.clone(), limits.clone(), generators.clone());
        let scatter = ClusterScatter::new(context.clone());
        let ledger = Arc::new(NodeLedger::new(context.clone()));
        let spreader = Arc::new(Spreader::new(context.clone(), hot));
        let room = Arc::<Room>::default();
        // Tests in virtual time write little, and must fetch all the same.
        #[cfg(debug_assertions)]
        let fetches_small = context.virtual_host.is_some();
        #[cfg(not(debug_assertions))]
        let fetches_small = false;
        let env = ClusterEnv {
            context: context.clone(),
            router: router.clone(),
            scatter: Arc::new(scatter.clone()),
            ledger: ledger.clone(),
            limits: limits.clone(),
            room: room.clone(),
        };
        let scraper = Arc::new(Scraper::new(env, &config.ruler.tenant, context.budget.shares.scrape));
        let ruler =
            Arc::new(Ruler::new(context.clone(), router.clone(), ledger.clone(), scatter.clone(), spreader.clone()));
        Self {
            archiver: Arc::new(Archiver::new(context.clone())),
            tier: Arc::new(Keeper::new(context.clone())),
            salvage: Arc::new(Salvage::new(context.clone(), router.clone(), ledger.clone())),
            copier: Arc::new(Copier::new(context.clone(), router.clone(), ledger.clone(), scatter.clone())),
            forwarder: Arc::new(Forwarder::new(scraper.clone(), ruler.clone())),
            scraper,
            ruler,
            limits,
            jobs: Arc::new(Board::new(&config.node_name)),
            generators,
            registers: ClusterRegisters::new(context.clone()),
            router,
            scatter,
            spreader,
            scrubber: Arc::new(Scrubber::new(context.clone())),
            ledger,
            reconciler: Arc::default(),
            event_sink: Arc::default(),
            expiry: Arc::default(),
            size_limits: Arc::new(SizeLimits::open(config)),
            room,
            new_blocks: Arc::new(NewBlocks::new(fetches_small)),
            merges: Arc::new(Merges::new(
                config.pool_threads,
                context.budget.shares.compaction,
                config.compaction_bytes_per_second,
            )),
        }
    }
}
