//! Running clusters whose disks misbehave: damaged blocks are found, missed honestly, and healed; full disks refuse writes.
mod alone;
mod blocks;
mod cluster;
mod compaction;
mod demotion;
mod disk;
mod leader_blocks;
mod reads;
mod rules;
mod settings;
mod sleep;
mod slow;
mod state;
mod windows;
