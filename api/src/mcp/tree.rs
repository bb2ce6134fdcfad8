//! The tree of a trace, and the order in which its spans deserve a place in an answer. Nothing here recurses.
use std::cmp::Reverse;
use std::collections::HashMap;

use trine_query::stop::Stop;
use trine_query::traceql::SpanRow;

const STATUS_ERROR: i64 = 2;
/// Ancestors that a span brings along, so that one deep path leaves room for others.
const ANCESTORS_MAX: usize = 20;
/// More spans than fit into an answer.
const RANKED_MAX: usize = 500;

/// A span's place in the tree. Indexes are those of the spans.
#[derive(Clone, Default)]
pub(super) struct Node {
    parent: Option<usize>,
    pub(super) children: Vec<usize>,
    pub(super) depth: usize,
    /// Position in a depth-first walk.
    pub(super) position: Option<usize>,
    /// Time during which no child ran.
    pub(super) self_ns: i64,
    pub(super) has_failed: bool,
}

/// Links spans that are sorted by their start.
pub(super) fn build(spans: &[SpanRow], stop: &Stop) -> trine_query::Result<Vec<Node>> {
    let check = |index: usize| if index.is_multiple_of(4096) { stop.check() } else { Ok(()) };
    let by_id: HashMap<&[u8], usize> = spans.iter().map(SpanRow::span_id).zip(0..).collect();
    let mut nodes = vec![Node::default(); spans.len()];
    for (index, span) in spans.iter().enumerate() {
        check(index)?;
        if let Some(&parent) = by_id.get(span.parent_span_id()) {
            nodes[index].parent = Some(parent);
            nodes[parent].children.push(index);
        }
    }
    for (index, (node, span)) in nodes.iter_mut().zip(spans).enumerate() {
        check(index)?;
        node.has_failed = span.status_code() == STATUS_ERROR;
        node.self_ns = self_ns(span, node.children.iter().map(|child| &spans[*child]));
    }
    walk(&mut nodes);
    stop.check()?;
    Ok(nodes)
}

fn self_ns<'a>(span: &SpanRow, children: impl Iterator<Item = &'a SpanRow>) -> i64 {
    let end_ns = span.end_ns();
    let mut covered_until_ns = span.time_ns;
    let mut idle_ns = 0;
    for child in children {
        idle_ns += child.time_ns.clamp(covered_until_ns, end_ns) - covered_until_ns;
        covered_until_ns = child.end_ns().clamp(covered_until_ns, end_ns);
    }
    idle_ns + (end_ns - covered_until_ns)
}

fn walk(nodes: &mut [Node]) {
    // After the roots, any span may begin a tree, because parents can form a circle.
    let roots = (0..nodes.len()).filter(|index| nodes[*index].parent.is_none());
    let mut open: Vec<(usize, usize)> = roots.chain(0..nodes.len()).rev().map(|index| (index, 0)).collect();
    let mut positions = 0..;
    while let Some((index, depth)) = open.pop() {
        let node = &mut nodes[index];
        if node.position.is_none() {
            node.position = positions.next();
            node.depth = depth;
            open.extend(node.children.iter().rev().map(|child| (*child, depth + 1)));
        }
    }
}

/// Returns the root, and then in turn the origins of failures and the spans with the most time of their own, each before its ancestors.
pub(super) fn rank(nodes: &[Node]) -> Vec<usize> {
    let mut slow: Vec<usize> = (0..nodes.len()).collect();
    slow.sort_unstable_by_key(|index| (Reverse(nodes[*index].self_ns), *index));
    let is_origin = |node: &Node| node.has_failed && !node.children.iter().any(|child| nodes[*child].has_failed);
    let mut origins = (0..nodes.len()).filter(|index| is_origin(&nodes[*index]));
    let root = nodes.iter().position(|node| node.position == Some(0));
    let ends = root.into_iter().chain(slow.into_iter().flat_map(|index| origins.next().into_iter().chain([index])));
    let paths =
        ends.flat_map(|end| std::iter::successors(Some(end), |index| nodes[*index].parent).take(1 + ANCESTORS_MAX));
    let mut is_ranked = vec![false; nodes.len()];
    paths.filter(|index| !std::mem::replace(&mut is_ranked[*index], true)).take(RANKED_MAX).collect()
}
