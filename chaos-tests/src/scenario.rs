//! What is done to clusters. Each scenario starts its own, and ends with a report or with what it found wrong.
mod agent;
mod alerts;
mod back_to_one;
mod backup;
mod bad_input;
mod ballast;
mod check;
mod counting;
mod grow;
mod hot_stream;
mod kill_all;
mod kill_one;
pub mod kubernetes;
mod ledger;
mod lose_disk;
mod lost_majority;
mod overload;
mod pause_one;
mod planned_stop;
mod pods;
mod recovery;
mod replay;
mod resize;
mod restart_finds_data;
mod restore;
mod retry_crosses;
mod rolling_restart;
mod scraping;
mod split;
mod stand_down;
mod stop_behind;
mod upgrade;
mod victim;
mod visible_everywhere;
mod wrong_clock;
mod zones;

use std::pin::Pin;

use crate::error::Result;
use crate::report::Report;
use crate::settings::Settings;

pub use agent::{agent, agent_full_disk, agent_power_cut, agent_short_lives, agent_small_outbox};
pub use alerts::alerts;
pub use back_to_one::back_to_one;
pub use backup::backup;
pub use bad_input::bad_input;
pub use counting::counting;
pub use grow::grow;
pub use hot_stream::hot_stream;
pub use kill_all::kill_all;
pub use kill_one::kill_one;
pub use ledger::ledger;
pub use lose_disk::lose_disk;
pub use lost_majority::lost_majority;
pub use overload::overload;
pub use pause_one::pause_one;
pub use planned_stop::planned_stop;
pub use pods::pods;
pub use recovery::{
    corrupt_sled, corrupt_wal, old_replica_returns, only_replica_lost, remove_dead_node, wiped_first_node,
};
pub use replay::replay;
pub use resize::resize;
pub use restart_finds_data::{behind_a_purge, restart_finds_data};
pub use restore::restore;
pub use retry_crosses::retry_crosses;
pub use rolling_restart::rolling_restart;
pub use scraping::scraping;
pub use split::split;
pub use stand_down::stand_down;
pub use stop_behind::stop_behind;
pub use upgrade::{upgrade, upgrade_from_first};
pub use visible_everywhere::visible_everywhere;
pub use wrong_clock::wrong_clock;
pub use zones::zones;

/// A scenario on its way.
pub type Running = Pin<Box<dyn Future<Output = Result<Report>>>>;

/// A scenario and its name.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    pub name: &'static str,
    pub run: fn(Settings) -> Running,
}

macro_rules! scenarios {
    ($($name:ident),*) => { &[$(Scenario { name: stringify!($name), run: |s| Box::pin($name(s)) }),*] };
}

/// Calls a macro with the names of all scenarios. [`ALL`] and the tests are both made from this list.
#[macro_export]
macro_rules! with_scenarios {
    ($then:ident) => {
        $then! {
            visible_everywhere, kill_one, kill_all, pause_one, lose_disk, grow, resize, zones, back_to_one,
            planned_stop, rolling_restart, stop_behind, stand_down, pods, restart_finds_data, ledger, behind_a_purge,
            bad_input, overload, replay, corrupt_wal, corrupt_sled, wiped_first_node, old_replica_returns,
            remove_dead_node, only_replica_lost, retry_crosses, hot_stream, counting, alerts, scraping, agent,
            agent_small_outbox, agent_power_cut, agent_full_disk, agent_short_lives, wrong_clock, backup, restore,
            lost_majority, split, upgrade, upgrade_from_first
        }
    };
}

/// All of them, in the order in which `chaos` runs them.
pub const ALL: &[Scenario] = with_scenarios!(scenarios);
