//! Pages of groups. A token names the group that the next page begins with.
use trine_query::rules::status::GroupStatus;
use xxhash_rust::xxh3::xxh3_128;

use crate::decode::time::bad_parameter;
use crate::error::ApiError;
use crate::request::params::Params;

/// Spelling of the parameters for pages, and of the token in the answer.
#[derive(Clone, Copy)]
struct Names {
    limit: &'static str,
    token: &'static str,
    next: &'static str,
}

const PROMETHEUS: Names = Names { limit: "group_limit", token: "group_next_token", next: "groupNextToken" };
const OLD_MIMIR: Names = Names { limit: "max_groups", token: "next_token", next: "nextToken" };

/// The page that a request is for.
pub(super) struct Page {
    names: Names,
    /// Most groups of the page; `None` for no limit.
    groups_max: Option<usize>,
    /// Token of the first group.
    token: Option<String>,
}

impl Page {
    pub(super) fn new(params: &Params) -> Result<Self, ApiError> {
        let is_old = params.get(PROMETHEUS.limit).is_none() && params.get(OLD_MIMIR.limit).is_some();
        let names = if is_old { OLD_MIMIR } else { PROMETHEUS };
        let Names { limit, token, .. } = names;
        let groups_max = params.get(limit).map(|text| groups_max(limit, text)).transpose()?;
        let first = params.get(token).map(str::to_owned);
        if first.is_some() && groups_max.is_none() {
            let text = format!("{limit} needs to be present in order to paginate over the groups");
            return Err(bad_parameter(token, text));
        }
        Ok(Self { names, groups_max, token: first })
    }

    /// Name of the token of the next page in the answer.
    pub(super) fn next_name(&self) -> &'static str {
        self.names.next
    }

    /// Groups of this page after `filter`, and the token of the next page if there is one.
    pub(super) fn cut(
        &self,
        groups: Vec<GroupStatus>,
        filter: impl Fn(GroupStatus) -> Option<GroupStatus>,
    ) -> Result<(Vec<GroupStatus>, Option<String>), ApiError> {
        let first = match &self.token {
            None => 0,
            Some(token) => groups.iter().position(|group| token_of(group) == *token).ok_or_else(|| {
                let name = self.names.token;
                bad_parameter(name, format!("invalid {name} '{token}'. were rule groups changed?"))
            })?,
        };
        let mut page = Vec::new();
        for group in groups.into_iter().skip(first).filter_map(filter) {
            if self.groups_max.is_some_and(|max| page.len() >= max) {
                return Ok((page, Some(token_of(&group))));
            }
            page.push(group);
        }
        Ok((page, None))
    }
}

fn groups_max(name: &str, text: &str) -> Result<usize, ApiError> {
    let number: i32 = text.parse().map_err(|_| {
        let reason = format!("strconv.ParseInt: parsing {text:?}: invalid syntax");
        bad_parameter(name, format!("{name} needs to be a valid number: {reason}"))
    })?;
    let max = usize::try_from(number).ok().filter(|max| *max > 0);
    max.ok_or_else(|| bad_parameter(name, format!("{name} needs to be greater than 0")))
}

fn token_of(group: &GroupStatus) -> String {
    let name = format!("{}\0{}\0{:?}", group.file, group.name, group.language);
    format!("{:032x}", xxh3_128(name.as_bytes()))
}
