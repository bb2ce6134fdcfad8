//! The selectors that restrict a request: those of its credentials, and those of Mimir's and Loki's header.
use std::collections::BTreeMap;

use http::{Extensions, HeaderMap};
use percent_encoding::percent_decode_str;
use trine_query::promql::parse_matchers;
use trine_query::scatter::Restrictions;
use trine_store::index::{Matcher, Restriction, Selector};
use trine_store::model::tenant::check_name;

use super::holder::Holder;
use super::short;
use crate::error::ApiError;

pub(crate) const POLICY_HEADER: &str = "x-prom-label-policy";
const POLICY_SELECTORS_MAX: usize = 256;
/// Bounds of one token or grant.
const SELECTORS_MAX: usize = 16;
const SELECTORS_BYTES_MAX: usize = 4 << 10;

/// Reads the selectors of a token or grant. The error says what to change.
pub fn parse_only(texts: &[String]) -> Result<Vec<Selector>, String> {
    if texts.len() > SELECTORS_MAX || texts.iter().map(String::len).sum::<usize>() > SELECTORS_BYTES_MAX {
        return Err(format!(
            "give at most {SELECTORS_MAX} selectors with {SELECTORS_BYTES_MAX} bytes in all; one selector can list values, \
             as in {{namespace=~\"a|b\"}}"
        ));
    }
    let parse = |text: &String| {
        let wrong = |error| format!("{text} is not a selector such as {{namespace=\"shop\"}}: {error}");
        let selector = parse_matchers(text).map_err(|error| trine_query::dotted::advised(wrong(error), text))?;
        if selector.iter().all(Matcher::matches_empty) {
            return Err(format!(
                "the selector {text} would show all data without its labels; add a matcher that needs a label, such as \
                 namespace=~\".+\""
            ));
        }
        Ok(selector)
    };
    texts.iter().map(parse).collect()
}

/// The alternatives of the header `X-Prom-Label-Policy`, by tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Policy(BTreeMap<String, Vec<Selector>>);

impl Policy {
    pub(crate) fn parse(headers: &HeaderMap) -> Result<Self, ApiError> {
        let wrong = |reason: String| {
            ApiError::BadRequest(format!(
                "the header X-Prom-Label-Policy is not valid: {reason}. Send TENANT:SELECTOR with a percent-encoded \
                 selector, such as prod:%7Bnamespace%3D%22shop%22%7D"
            ))
        };
        let (mut policy, mut count) = (Self::default(), 0);
        for value in headers.get_all(POLICY_HEADER) {
            for item in value.to_str().map_err(|_| wrong("it is not ASCII".to_owned()))?.split(',').map(str::trim) {
                count += 1;
                if count > POLICY_SELECTORS_MAX {
                    return Err(wrong(format!("it has more than {POLICY_SELECTORS_MAX} selectors")));
                }
                let (tenant, selector) = read_item(item).map_err(|why| wrong(format!("{:?} {why}", short(item))))?;
                policy.0.entry(tenant.to_owned()).or_default().push(selector);
            }
        }
        Ok(policy)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn names(&self, tenant: &str) -> bool {
        self.0.contains_key(tenant)
    }
}

fn read_item(item: &str) -> Result<(&str, Selector), String> {
    let (tenant, encoded) = item.split_once(':').filter(|(tenant, _)| !tenant.is_empty()).ok_or("has no tenant")?;
    check_name(tenant).map_err(|error| format!("has a wrong tenant: {error}"))?;
    let is_escape = |rest: &str| rest.get(..2).is_some_and(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
    if !encoded.split('%').skip(1).all(is_escape) {
        return Err("has a % without two hexadecimal digits".to_owned());
    }
    let text = percent_decode_str(encoded).decode_utf8().map_err(|_| "is not UTF-8")?;
    Ok((tenant, parse_matchers(&text).map_err(|error| format!("has no selector: {error}"))?))
}

/// Part of each request that some selector restricts, in any tenant.
#[derive(Clone, Debug, Default)]
pub(crate) struct Restricted {
    pub(crate) holder: Option<Holder>,
    pub(crate) policy: Policy,
}

impl Restricted {
    pub(crate) fn in_tenant(&self, tenant: &str) -> Option<Restriction> {
        let of_holder = self.holder.as_ref().and_then(|holder| holder.selectors(tenant));
        Restriction::new(of_holder.into_iter().chain(self.policy.0.get(tenant).cloned()).collect())
    }

    /// The restrictions in one tenant, or in several as `a|b`.
    pub(crate) fn restrictions(&self, tenants: &str) -> Restrictions {
        tenants.split('|').filter_map(|tenant| Some((tenant, self.in_tenant(tenant)?))).collect()
    }
}

/// The restrictions of a request in one tenant, or in several as `a|b`.
pub(crate) fn restrictions_of(extensions: &Extensions, tenants: &str) -> Restrictions {
    extensions.get::<Restricted>().map_or(Restrictions::NONE, |restricted| restricted.restrictions(tenants))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(values: &[&str]) -> Result<Vec<String>, String> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(POLICY_HEADER, value.parse().unwrap());
        }
        let Policy(all) = Policy::parse(&headers).map_err(|error| error.to_string())?;
        let text = |selector: &Selector| Vec::from_iter(selector.iter().map(Matcher::to_string)).join(" ");
        Ok(all.iter().flat_map(|(tenant, own)| own.iter().map(move |one| format!("{tenant} {}", text(one)))).collect())
    }

    #[test]
    fn the_header_has_the_forms_of_mimir_and_loki() {
        let read = policy(&["a:%7Benv=%22dev%22%2C%20x!~%22a+:%22%7D, b:{env!=\"hr\"}", "a:%7B%7D"]).unwrap();
        assert_eq!(read, [r#"a env="dev" x!~"a+:""#, "a ", r#"b env!="hr""#]);
        for (value, part) in [
            ("", "has no tenant"),
            ("%7Ba=%22b%22%7D", "has no tenant"),
            ("a:{b=\"c\"},", "has no tenant"),
            ("a|b:{b=\"c\"}", "wrong tenant"),
            ("a:", "has no selector"),
            ("a:{b=\"c\",d=\"e\"}", "has no selector"),
            ("a:{b=~\"(\"}", "has no selector"),
            ("a:{b=\"%zz\"}", "hexadecimal"),
            ("a:{b=\"%ff\"}", "not UTF-8"),
            (&["a:{}"; 257].join(","), "more than 256"),
        ] {
            assert!(policy(&[value]).unwrap_err().contains(part), "{value}");
        }
    }

    #[test]
    fn a_selector_of_a_token_must_need_a_label() {
        let parse = |text: &str, count: usize| parse_only(&vec![text.to_owned(); count]).map(|all| all.len());
        assert_eq!(parse(r#"{namespace=~".+", namespace!="hr"}"#, 16), Ok(16));
        for (text, count, part) in [
            (r#"{namespace!="hr"}"#, 1, "would show all data without"),
            ("{}", 1, "would show all data without"),
            ("namespace=shop", 1, "is not a selector"),
            (r#"{k8s.namespace.name="a"}"#, 1, "write k8s_namespace_name"),
            (r#"{a="b"}"#, 17, "at most 16"),
            (&format!("{{a=\"{}\"}}", "b".repeat(4096)), 1, "4096 bytes"),
        ] {
            assert!(parse(text, count).unwrap_err().contains(part), "{text}");
        }
    }
}
