//! Divides the message of a request that is too large, or that holds an unknown bad line.

use trine_api::decode::wire::{Field, fields};

use super::protocol::Protocol;
use super::push::put_field;

/// Numbers of the repeated fields that lead from a request down to its smallest parts.
fn path(protocol: Protocol) -> &'static [u8] {
    match protocol {
        Protocol::LokiPush => &[1, 2],
        Protocol::RemoteWrite1 => &[1],
        Protocol::RemoteWrite2 => &[5],
        Protocol::OtlpLogs | Protocol::OtlpMetrics | Protocol::OtlpTraces => &[1, 2, 2],
    }
}

/// Two messages that together hold the same data in the same order. `None` for a single line, series, metric or span.
pub(super) fn halves(protocol: Protocol, message: &[u8]) -> Option<[Vec<u8>; 2]> {
    halve(message, path(protocol))
}

/// Number of the smallest parts of a message.
pub(super) fn parts_count(protocol: Protocol, message: &[u8]) -> u64 {
    count(message, path(protocol))
}

fn halve(message: &[u8], path: &[u8]) -> Option<[Vec<u8>; 2]> {
    let (number, below) = path.split_first()?;
    let (common, children) = separate(message, *number)?;
    // Both halves get all other fields, such as the labels of a stream or the symbols of remote write 2.0.
    let join = |children: &[&[u8]]| {
        let mut half = common.clone();
        children.iter().for_each(|child| put_field(&mut half, *number, child));
        half
    };
    match children[..] {
        [] => None,
        [only] => Some(halve(only, below)?.map(|half| join(&[&half]))),
        _ => Some(<[_; 2]>::from(children.split_at(children.len() / 2)).map(join)),
    }
}

fn count(message: &[u8], path: &[u8]) -> u64 {
    let Some((number, below)) = path.split_first() else { return 1 };
    separate(message, *number).map_or(0, |(_, children)| children.iter().map(|child| count(child, below)).sum())
}

/// The bytes of all other fields, and the content of each field with this number.
pub(super) fn separate(message: &[u8], number: u8) -> Option<(Vec<u8>, Vec<&[u8]>)> {
    let mut common = Vec::new();
    let mut children = Vec::new();
    let mut walk = fields(message, "request");
    let mut start = 0;
    while let Some(field) = walk.next_field().ok()? {
        let end = message.len() - walk.left();
        match field {
            (found, Field::Bytes(child)) if found == u32::from(number) => children.push(child),
            _ => common.extend_from_slice(&message[start..end]),
        }
        start = end;
    }
    Some((common, children))
}
