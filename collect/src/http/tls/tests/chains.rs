//! Chains that Go accepts, and chains that it refuses.
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, NameConstraints, date_time_ymd,
};
use rustls::pki_types::CertificateDer;

use crate::http::tls::certificate::Certificate;
use crate::http::tls::chain::Roots;
use crate::http::tls::{HandshakeError, provider};

const HOST: &str = "web.example";
/// A day in 2027.
const NOW_S: i64 = 1_800_000_000;

type Change = fn(&mut CertificateParams);
const PLAIN: Change = |_| {};
const AUTHORITY: Change = |params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
const EXPIRED: Change = |params| params.not_after = date_time_ymd(2020, 1, 1);
const EARLY: Change = |params| params.not_before = date_time_ymd(2030, 1, 1);
const FOR_CLIENTS: Change = |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
const UNKNOWN_EXTENSION: Change = |params| {
    let mut extension = CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]);
    extension.set_criticality(true);
    params.custom_extensions.push(extension);
};

struct Made {
    der: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate with a new key, from `parent` or else from itself. Only that of `server` is no authority by default.
fn make(name: &str, parent: Option<&Made>, change: Change) -> Made {
    let mut params = CertificateParams::new(Vec::from_iter((name == "server").then(|| HOST.to_owned()))).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    if name != "server" {
        AUTHORITY(&mut params);
    }
    change(&mut params);
    let key = KeyPair::generate().unwrap();
    let signed = parent.map_or_else(|| params.self_signed(&key), |parent| params.signed_by(&key, &parent.issuer));
    Made { der: signed.unwrap().der().clone(), issuer: Issuer::new(params, key) }
}

/// The name of the error, or `Ok`.
fn verdict(trusted: &[&Made], sent: &[&Made], host: &str) -> String {
    let ders = |all: &[&Made]| all.iter().map(|made| made.der.clone()).collect::<Vec<_>>();
    let own = Certificate::parse(&sent[0].der).unwrap();
    let algorithms = provider().signature_verification_algorithms.all;
    let outcome = Roots::new(ders(trusted)).verify((&own, &ders(&sent[1..])), host, NOW_S, algorithms);
    let name = |error: HandshakeError| format!("{error:?}").split(' ').next().unwrap().to_owned();
    outcome.map_or_else(name, |()| "Ok".to_owned())
}

fn constraints(permitted: &[&str], excluded: &[&str]) -> Option<NameConstraints> {
    let trees = |all: &[&str]| all.iter().map(|name| GeneralSubtree::DnsName((*name).to_owned())).collect();
    Some(NameConstraints { permitted_subtrees: trees(permitted), excluded_subtrees: trees(excluded) })
}

#[test]
fn a_trusted_certificate_may_be_that_of_the_server_but_is_still_checked() {
    let root = make("root", None, PLAIN);
    let cases: [(Change, &str, &str); 8] = [
        (PLAIN, HOST, "Ok"),
        (AUTHORITY, HOST, "Ok"),
        (AUTHORITY, "other.example", "Name"),
        (|params| params.subject_alt_names.clear(), "server", "NoName"),
        (EXPIRED, HOST, "Time"),
        (EARLY, HOST, "Time"),
        (FOR_CLIENTS, HOST, "Usage"),
        (UNKNOWN_EXTENSION, HOST, "Extension"),
    ];
    for parent in [None, Some(&root)] {
        for (change, host, expected) in cases {
            let server = make("server", parent, change);
            assert_eq!(verdict(&[&server], &[&server], host), expected);
        }
        let [server, twin] = [(); 2].map(|()| make("server", parent, AUTHORITY));
        assert_eq!(verdict(&[&server], &[&twin, &server], HOST), "UnknownAuthority");
    }
}

#[test]
fn each_authority_of_a_chain_is_checked() {
    let cases: [(Change, &str); 12] = [
        (PLAIN, "Ok"),
        (|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::Any], "Ok"),
        (|params| params.name_constraints = constraints(&["example"], &["db.example"]), "Ok"),
        (|params| params.name_constraints = constraints(&["other"], &[]), "Constraint"),
        (|params| params.name_constraints = constraints(&[], &[HOST]), "Constraint"),
        (EXPIRED, "Time"),
        (EARLY, "Time"),
        (FOR_CLIENTS, "Usage"),
        (UNKNOWN_EXTENSION, "Extension"),
        (|params| params.is_ca = IsCa::NoCa, "NoAuthority"),
        (|params| params.is_ca = IsCa::ExplicitNoCa, "NoAuthority"),
        (|params| params.key_usages = vec![KeyUsagePurpose::DigitalSignature], "NoAuthority"),
    ];
    for (number, (change, expected)) in cases.into_iter().enumerate() {
        for (for_root, for_middle) in [(change, PLAIN), (PLAIN, change)] {
            let root = make("root", None, for_root);
            let middle = make("middle", Some(&root), for_middle);
            let server = make("server", Some(&middle), PLAIN);
            assert_eq!(verdict(&[&root], &[&server, &root, &middle], HOST), expected, "case {number}");
        }
    }
}

#[test]
fn a_chain_needs_signatures_up_to_a_trusted_certificate() {
    let [root, false_root] = [(); 2].map(|()| make("root", None, PLAIN));
    let [middle, false_middle] = [&root, &false_root].map(|parent| make("middle", Some(parent), PLAIN));
    let [server, false_server] = [&middle, &false_middle].map(|parent| make("server", Some(parent), AUTHORITY));
    assert_eq!(verdict(&[&false_root, &root], &[&server, &false_middle, &middle], HOST), "Ok");
    assert_eq!(verdict(&[&middle], &[&server], HOST), "Ok");
    assert_eq!(verdict(&[&root], &[&server], HOST), "UnknownAuthority");
    assert_eq!(verdict(&[&root], &[&false_server, &middle, &false_middle, &false_root], HOST), "UnknownAuthority");
    assert_eq!(verdict(&[], &[&server, &middle, &root], HOST), "UnknownAuthority");
}

#[test]
fn an_authority_bounds_the_length_of_its_chains_and_the_hosts_behind_a_star() {
    let root = make("root", None, |params| {
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.name_constraints = constraints(&[], &["db.example"]);
    });
    let star: Change =
        |params| params.subject_alt_names = vec![rcgen::SanType::DnsName("*.example".try_into().unwrap())];
    let server = make("server", Some(&root), star);
    assert_eq!(verdict(&[&root], &[&server], HOST), "Ok");
    assert_eq!(verdict(&[&root], &[&server], "db.example"), "Constraint");
    let middle = make("middle", Some(&root), PLAIN);
    assert_eq!(verdict(&[&root], &[&make("server", Some(&middle), PLAIN), &middle], HOST), "NoAuthority");
}
