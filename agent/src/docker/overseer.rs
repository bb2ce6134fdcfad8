//! The task of one job and client: it starts the readers of containers, and forgets the containers that are removed.
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use futures::StreamExt;
use tokio::task::{self, JoinError, JoinSet};
use tracing::error;

use super::lane::Lane;
use super::listing::{Daemon, Listed, Listing};
use super::reader::{End, Reader};
use super::room::Room;
use crate::intake::running::Stop;
use crate::line::Labels;

/// Max readers of stopped containers. A host may have thousands, and each gets a look at the start.
const STOPPED_READERS_MAX: usize = 8;

struct Overseer {
    lane: Arc<Lane>,
    room: Arc<Room>,
    stop: Stop,
    /// The last answer of each daemon.
    listings: Vec<Option<Listing>>,
    /// The wanted containers, and all others that still have a reader, by id.
    containers: BTreeMap<String, Container>,
    readers: JoinSet<End>,
    /// The id of each reader's container, and whether that was running.
    reading: HashMap<task::Id, (String, bool)>,
}

struct Container {
    listed: Listed,
    /// Set if the container may have lines that no reader has looked for.
    is_due: bool,
    has_reader: bool,
    /// The end of the last reader.
    end: Option<End>,
}

pub(super) async fn run(daemons: Vec<Arc<Daemon>>, lane: Arc<Lane>, room: Arc<Room>, stop: Stop) {
    let mut overseer = Overseer {
        lane,
        room,
        stop: stop.clone(),
        listings: daemons.iter().map(|_| None).collect(),
        containers: BTreeMap::new(),
        readers: JoinSet::new(),
        reading: HashMap::new(),
    };
    let mut listings = futures::stream::SelectAll::new();
    for (number, daemon) in daemons.into_iter().enumerate() {
        listings.push(daemon.listings().map(move |listing| (number, listing)).boxed());
    }
    loop {
        tokio::select! {
            biased;
            () = stop.due() => break,
            Some(ended) = overseer.readers.join_next_with_id() => overseer.note_end(ended),
            Some((number, listing)) = listings.next() => overseer.follow(number, listing),
        }
        overseer.start_readers();
    }
    while let Some(ended) = overseer.readers.join_next_with_id().await {
        overseer.note_end(ended);
    }
}

impl Overseer {
    fn follow(&mut self, number: usize, listing: Listing) {
        self.listings[number] = Some(listing);
        // The first entry that lists a container gives it its labels.
        let all = self.listings.iter().flatten().flat_map(|listing| &listing.wanted);
        let wanted: HashMap<&str, &Listed> = all.rev().map(|listed| (listed.id.as_str(), listed)).collect();
        self.containers.retain(|id, container| {
            let is_wanted = wanted.contains_key(id.as_str());
            container.is_due &= is_wanted;
            if !is_wanted && !container.has_reader {
                self.lane.hide(id);
            }
            is_wanted || container.has_reader
        });
        for (id, listed) in wanted {
            let new = || Container { listed: listed.clone(), is_due: true, has_reader: false, end: None };
            self.containers.entry(id.to_owned()).or_insert_with(new).update(listed);
        }
        self.forget_removed();
    }

    fn start_readers(&mut self) {
        let mut stopped = self.reading.values().filter(|(_, is_running)| !is_running).count();
        let (max, mut waiting) = (self.room.readers_max, 0);
        for (id, container) in self.containers.iter_mut().filter(|(_, one)| one.is_due && !one.has_reader) {
            let is_running = container.listed.is_running;
            if self.readers.len() >= max || (!is_running && stopped >= STOPPED_READERS_MAX) {
                waiting += usize::from(is_running);
                continue;
            }
            stopped += usize::from(!is_running);
            container.is_due = false;
            container.has_reader = true;
            let reader = Reader::new(self.lane.clone(), container.listed.clone(), self.room.charge());
            let task = self.readers.spawn(reader.run(self.stop.clone()));
            self.reading.insert(task.id(), (id.clone(), is_running));
        }
        let problem =
            || format!("it reads at most {max} containers, and {waiting} more wait; set filters, or raise --memory");
        self.lane.set_problem((waiting > 0).then(problem));
    }

    fn note_end(&mut self, ended: Result<(task::Id, End), JoinError>) {
        let (task, end) = ended.unwrap_or_else(|error| {
            error!(%error, "the reader of a container has failed");
            (error.id(), End::Failed)
        });
        if let Some(container) = self.reading.remove(&task).and_then(|(id, _)| self.containers.get_mut(&id)) {
            container.has_reader = false;
            container.is_due &= end == End::Done;
            container.end = Some(end);
        }
    }

    /// Removes the checkpoints of the containers that no daemon has, and releases the lines that their stages hold.
    fn forget_removed(&self) {
        let Lane { outbox, pipeline, .. } = &*self.lane;
        let Some(listings) = self.listings.iter().map(Option::as_ref).collect::<Option<Vec<_>>>() else { return };
        let exists = |id: &String| listings.iter().any(|listing| listing.existing.contains(id));
        for id in self.lane.saved_ids().into_iter().filter(|id| !exists(id) && !self.containers.contains_key(id)) {
            if !outbox.has_room() {
                return;
            }
            let mut batch = outbox.batch();
            if let Some(position) = self.lane.saved(&id) {
                pipeline.resume(&Labels::new(), &position.stages).finish(&mut self.lane.writing(&mut batch));
                if !position.is_whole {
                    let cause = "the container was removed before its log was read to the end";
                    self.lane.lose(&mut batch, &position.name, position.time_ns(), cause);
                }
            }
            batch.forget(&self.lane.key(&id));
            if !self.lane.append(&mut batch) {
                return;
            }
        }
    }
}

impl Container {
    fn update(&mut self, listed: &Listed) {
        let has_news = listed.is_running || listed.status != self.listed.status;
        self.is_due |= match self.end {
            None | Some(End::Done) => has_news,
            Some(End::Failed) => true,
            Some(End::Unreadable) => false,
        };
        // A stopped container has no address and no ports, so its last lines keep the labels from its run.
        if listed.is_running {
            self.listed = listed.clone();
        } else {
            self.listed.is_running = false;
            self.listed.status.clone_from(&listed.status);
        }
    }
}
